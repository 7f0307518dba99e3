/// The gRPC status codes that the gateway generates or acts on.
public enum GRPCStatus: UInt8 {
    case cancelled = 1
    case unknown = 2
    case deadlineExceeded = 4
    case permissionDenied = 7
    case resourceExhausted = 8
    case aborted = 10
    case unimplemented = 12
    case internalError = 13
    case unavailable = 14
    case unauthenticated = 16

    /// Reads the status from a gRPC Trailers-Only response. Returns nil for any other response.
    public init?(_ head: ResponseHead, of source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable) {
        guard head.traits.status == 200, head.traits.framing.isEmpty,
            let index = (0..<head.fieldCount).first(where: { source.equalsIgnoringCase(fields[$0].name, "grpc-status") }
            )
        else { return nil }
        let digits = source[fields[index].value.range]
        guard digits.count <= 2, digits.allSatisfy({ $0 &- 0x30 < 10 }) else { return nil }
        self.init(rawValue: digits.reduce(0) { $0 * 10 + ($1 - 0x30) })
    }

    /// Maps a local response to a gRPC status in the way that gRPC clients map HTTP status codes. The exceptions are
    /// 429 and the total timeout, which would map to UNAVAILABLE and make clients retry at once.
    public init(_ response: LocalResponse) {
        if response == .totalTimeout {
            self = .deadlineExceeded
            return
        }
        switch response.status {
        case 400: self = .internalError
        case 401: self = .unauthenticated
        case 403: self = .permissionDenied
        case 404: self = .unimplemented
        case 429: self = .resourceExhausted
        case 502, 503, 504: self = .unavailable
        default: self = .unknown
        }
    }
}
