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
    func receive(_ input: inout [UInt8]) throws(HTTPClientError) -> Bool {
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
}
