import Glibc
import Posix
import TLS

/// A `CallSocket` that its thread waits for, until a deadline.
package struct HTTPCallConnection {
    let socket: CallSocket
    private let deadline: Instant
    /// What the deadline was made of, for messages.
    private let limit: Nanoseconds

    /// - Parameter moment: until when to wait for the connection.
    package init(
        _ socket: CallSocket, until moment: Instant, deadline: Instant, limit: Nanoseconds
    ) throws(HTTPCallFailure) {
        self.socket = socket
        self.deadline = deadline
        self.limit = limit
        guard isReady(by: moment) else { throw .unreachable(socket.place, ETIMEDOUT) }
        _ = try socket.open()
    }

    /// Something came in answer.
    package var hasReceived: Bool { socket.hasReceived }

    /// Shakes hands with the server, which has to be who it should be.
    package func secure(_ session: TLSSession) throws(HTTPCallFailure) {
        try socket.secure(session)
        while try !socket.open() { try wait() }
    }

    package func send(_ bytes: [UInt8]) throws(HTTPCallFailure) { try socket.send(bytes) }

    /// Waits for more, and adds it; false when nothing more comes.
    func receive(_ input: inout [UInt8]) throws(HTTPCallFailure) -> Bool {
        while socket.input.isEmpty {
            if socket.hasEnded { return false }
            try wait()
            _ = try socket.receive()
        }
        input += socket.input
        socket.input = []
        return true
    }

    private func wait() throws(HTTPCallFailure) {
        guard isReady(by: deadline) else { throw .timedOut(after: limit) }
    }

    private func isReady(by moment: Instant) -> Bool {
        var awaited = socket.awaited
        return retryingOnInterrupt {
            poll(&awaited, 1, Int32(clamping: ((moment - Instant.now()).count + 999_999) / 1_000_000))
        } > 0
    }
}
