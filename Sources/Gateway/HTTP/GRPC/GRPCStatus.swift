/// The result of a gRPC call. The raw value is the number in the `grpc-status` field.
public enum GRPCStatus: UInt8, CaseIterable, Sendable {
    case ok, cancelled, unknown, invalidArgument, deadlineExceeded, notFound, alreadyExists, permissionDenied
    case resourceExhausted, failedPrecondition, aborted, outOfRange, unimplemented, internalError
    case unavailable, dataLoss, unauthenticated

    /// Reads the status from a gRPC Trailers-Only response. Returns nil for any other response.
    public init?(_ head: ResponseHead, of source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable) {
        guard head.traits.status == 200, head.traits.framing.isEmpty,
            let index = (0..<head.fieldCount).first(where: { source.equalsIgnoringCase(fields[$0].name, "grpc-status") }
            )
        else { return nil }
        self.init(digits: UnsafeRawBufferPointer(rebasing: source[fields[index].value.range]))
    }

    /// Reads the status from well-formed trailer lines. Returns nil if they have none.
    public init?(trailer: UnsafeRawBufferPointer) {
        var lines = FieldLineIterator(trailer, from: 0)
        while let (name, value) = lines.next() {
            guard name.count == 11, name.matchesName("grpc-status") else { continue }
            self.init(digits: value)
            return
        }
        return nil
    }

    private init?(digits: UnsafeRawBufferPointer) {
        guard 1...2 ~= digits.count, digits.allSatisfy({ $0 &- 0x30 < 10 }) else { return nil }
        self.init(rawValue: digits.reduce(0) { $0 * 10 + ($1 - 0x30) })
    }

    /// The status with which the gateway ends a call. Clients may repeat a call after UNAVAILABLE, so that is not used
    /// for failures that would only happen again.
    public init(_ response: LocalResponse) {
        switch response {
        case .totalTimeout: self = .deadlineExceeded
        case .streamReset(let code): self.init(code)
        case .malformedResponse(.headTooLarge), .malformedResponse(.tooManyFields),
            .malformedResponse(.trailerTooLarge):
            self = .resourceExhausted
        case .malformedResponse(.invalidHTTP2Message): self = .internalError
        default:
            switch response.status {
            case 405, 501: self = .unimplemented
            case 408, 421: self = .unavailable
            case 413, 414, 429, 431: self = .resourceExhausted
            case 499: self = .cancelled
            case let status: self.init(httpStatus: status)
            }
        }
    }

    /// The status that a gRPC client derives from a response without `grpc-status`.
    public init(httpStatus: UInt16) {
        switch httpStatus {
        case 400: self = .internalError
        case 401: self = .unauthenticated
        case 403: self = .permissionDenied
        case 404: self = .unimplemented
        case 429, 502, 503, 504: self = .unavailable
        default: self = .unknown
        }
    }

    /// The status that the gRPC protocol assigns to the error code of an RST_STREAM frame.
    private init(_ code: HTTP2ErrorCode) {
        switch code {
        case .refusedStream: self = .unavailable
        case .cancel: self = .cancelled
        case .enhanceYourCalm: self = .resourceExhausted
        case .inadequateSecurity: self = .permissionDenied
        case .noError, .protocolError, .internalError, .flowControlError, .settingsTimeout, .streamClosed,
            .frameSizeError, .compressionError, .connectError, .http11Required:
            self = .internalError
        }
    }

    public var name: StaticString {
        switch self {
        case .ok: "OK"
        case .cancelled: "CANCELLED"
        case .unknown: "UNKNOWN"
        case .invalidArgument: "INVALID_ARGUMENT"
        case .deadlineExceeded: "DEADLINE_EXCEEDED"
        case .notFound: "NOT_FOUND"
        case .alreadyExists: "ALREADY_EXISTS"
        case .permissionDenied: "PERMISSION_DENIED"
        case .resourceExhausted: "RESOURCE_EXHAUSTED"
        case .failedPrecondition: "FAILED_PRECONDITION"
        case .aborted: "ABORTED"
        case .outOfRange: "OUT_OF_RANGE"
        case .unimplemented: "UNIMPLEMENTED"
        case .internalError: "INTERNAL"
        case .unavailable: "UNAVAILABLE"
        case .dataLoss: "DATA_LOSS"
        case .unauthenticated: "UNAUTHENTICATED"
        }
    }
}
