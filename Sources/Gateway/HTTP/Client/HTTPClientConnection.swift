import Glibc
import Posix
import TLS

/// A blocking wrapper around `HTTPClientSocket`. Every operation waits at most until a shared deadline.
public struct HTTPClientConnection {
    let socket: HTTPClientSocket
    private let deadline: Instant
    /// The request's total timeout. It is kept only to be quoted in the error message when the deadline passes.
    private let timeout: Nanoseconds
    private let cancellation: HTTPClientCancellation?

    /// Blocks until the socket has connected, or throws if `connectDeadline` passes first.
    public init(
        _ socket: HTTPClientSocket, until connectDeadline: Instant, deadline: Instant, timeout: Nanoseconds,
        cancellation: HTTPClientCancellation? = nil
    ) throws(HTTPClientError) {
        self.socket = socket
        self.deadline = deadline
        self.timeout = timeout
        self.cancellation = cancellation
        guard isReady(by: connectDeadline) else { throw .unreachable(socket.peerName, ETIMEDOUT) }
        _ = try socket.continueConnecting()
    }

    /// True once any bytes of a response have arrived.
    public var hasReceived: Bool { socket.hasReceived }

    /// Performs the TLS handshake, which verifies the server's identity.
    public func startTLS(_ session: InMemoryTLSConnection) throws(HTTPClientError) {
        try socket.startTLS(session)
        while try !socket.continueConnecting() { try wait() }
    }

    public func send(_ bytes: [UInt8]) throws(HTTPClientError) { try socket.send(bytes) }

    /// Blocks until more data arrives and appends it to `input`. Returns false at EOF.
    private func receive(_ input: inout [UInt8]) throws(HTTPClientError) -> Bool {
        while socket.input.isEmpty {
            if socket.isAtEOF { return false }
            try wait()
            _ = try socket.receive()
        }
        input += socket.input
        socket.input = []
        return true
    }

    private func wait() throws(HTTPClientError) {
        guard isReady(by: deadline) else { throw .timedOut(after: timeout) }
    }

    private func isReady(by instant: Instant) -> Bool {
        let ready = Poll.wait(
            for: [(socket.descriptor, socket.interest), (cancellation?.descriptor ?? -1, .read)], until: instant)
        return !ready[0].isEmpty && ready[1].isEmpty
    }

    private static let maxInterimResponses = 8

    /// Blocks until the complete final response to one request has arrived. Interim responses are skipped.
    ///
    /// - Parameter consume: If set, receives the body of a 200 response in pieces, without a limit. It is first called
    ///   when the head has arrived, and returns false to stop reading.
    public func receiveResponse(
        to method: HTTPMethod, bodyLimit: Int, streamingTo consume: ((ArraySlice<UInt8>) -> Bool)? = nil
    ) throws(HTTPClientError) -> HTTPClientResponse {
        let fields = HeaderFieldTable()
        var progress = HeadParseProgress()
        var input: [UInt8] = []
        var interimCount = 0
        while true {
            let parsed = input.withUnsafeBytes {
                ResponseParser.parse($0, to: method, fields: fields, progress: &progress)
            }
            switch parsed {
            case .incomplete: guard try receive(&input) else { throw .closedEarly }
            case .invalid(let httpError): throw .invalidResponse(httpError)
            case .complete(let head) where head.traits.isInterim:
                interimCount += 1
                guard head.traits.status != 101 else { throw .invalidResponse(.unexpectedSwitch) }
                guard interimCount <= Self.maxInterimResponses else { throw .invalidResponse(.tooManyInterimResponses) }
                input.removeFirst(head.byteCount)
                progress = HeadParseProgress()
            case .complete(let head):
                func text(_ slice: HeadByteRange) -> String { String(decoding: input[slice.range], as: UTF8.self) }
                var response = HTTPClientResponse(status: Int(head.traits.status))
                for index in 0..<head.fieldCount {
                    response.fields.append((text(fields[index].name), text(fields[index].value)))
                }
                let (framing, buffered) = (head.traits.framing, Array(input[head.byteCount...]))
                if let consume, response.status == 200 {
                    try receiveBody(framing, buffered, consume)
                } else {
                    response.body = try receiveBody(framing, buffered, limit: bodyLimit)
                }
                return response
            }
        }
    }

    private func receiveBody(
        _ framing: BodyFraming, _ buffered: [UInt8], limit: Int
    ) throws(HTTPClientError) -> [UInt8] {
        if case .length(let length) = framing, length > UInt64(limit) { throw .responseTooLarge(limit: limit) }
        var body: [UInt8] = []
        try receiveBody(framing, buffered) { piece in
            body += piece
            return body.count <= limit
        }
        guard body.count <= limit else { throw .responseTooLarge(limit: limit) }
        return body
    }

    private func receiveBody(
        _ framing: BodyFraming, _ buffered: [UInt8], _ consume: (ArraySlice<UInt8>) -> Bool
    ) throws(HTTPClientError) {
        var decoder = BodyDecoder(framing, from: .backend)
        var input = buffered
        while true {
            let decoded = input.withUnsafeMutableBytes { bytes in
                Result { () throws(HTTPError) in try decoder.decode(bytes) }
            }
            let progress: BodyDecodeResult
            switch decoded {
            case .success(let decodedProgress): progress = decodedProgress
            case .failure(let httpError): throw .invalidResponse(httpError)
            }
            guard consume(input[progress.data]), !progress.isComplete else { return }
            input.removeFirst(progress.consumed)
            if try receive(&input) { continue }
            guard decoder.isUntilClose, socket.eof == .clean else { throw .closedEarly }
            return
        }
    }
}
