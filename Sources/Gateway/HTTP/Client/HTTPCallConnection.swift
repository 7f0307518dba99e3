import Glibc
import Posix
import TLS

/// A connection to a server that its thread waits for, with TLS or without, and with a deadline.
package struct HTTPCallConnection: ~Copyable {
    private static let pieceBytes = 16 << 10

    private let socket: FileDescriptor
    private let deadline: Instant
    /// What the deadline was made of, for messages.
    private let limit: Nanoseconds
    private var session: TLSSession?
    /// Plain text that came with the end of the handshake.
    private var early: [UInt8] = []
    /// The server said that nothing more comes: with TLS by a word of it, as anybody on the way can end a connection.
    private(set) var hasEndedWell = false
    /// Something came in answer.
    package private(set) var hasReceived = false

    /// Connects to an address.
    /// - Parameter moment: until when to wait for the connection.
    package init(
        to address: SocketAddress, until moment: Instant, deadline: Instant, limit: Nanoseconds
    ) throws(HTTPCallFailure) {
        let socket: FileDescriptor
        do throws(SystemError) { socket = try Socket.startConnecting(to: address) } catch {
            throw .unreachable("\(address)", error.code)
        }
        try self.init(socket, to: "\(address)", until: moment, deadline: deadline, limit: limit)
    }

    /// Connects to a socket of this machine.
    package init(toUnix path: String, deadline: Instant, limit: Nanoseconds) throws(HTTPCallFailure) {
        let socket: FileDescriptor
        do throws(SystemError) { socket = try UnixSocket.startConnecting(to: path) } catch {
            throw .unreachable(path, error.code)
        }
        try self.init(socket, to: path, until: deadline, deadline: deadline, limit: limit)
    }

    private init(
        _ socket: consuming FileDescriptor, to place: String, until moment: Instant, deadline: Instant,
        limit: Nanoseconds
    ) throws(HTTPCallFailure) {
        guard Self.wait(socket.raw, POLLOUT, until: moment) else { throw .unreachable(place, ETIMEDOUT) }
        let code = Socket.pendingError(socket.raw)
        if code != 0 { throw .unreachable(place, code) }
        self.socket = socket
        self.deadline = deadline
        self.limit = limit
    }

    /// Shakes hands with the server, which has to be who it should be.
    package mutating func secure(_ session: TLSSession) throws(HTTPCallFailure) {
        do throws(TLSFailure) { try session.begin() } catch { throw .unusable(error) }
        try write(Self.output(of: session))
        while session.state == .handshake {
            let received: [UInt8]
            do throws(HTTPCallFailure) { received = try read() } catch {
                // A server that closes what it did not read ends a handshake by a reset.
                if case .lost(ECONNRESET) = error { throw .notSecured(.closed) }
                throw error
            }
            if received.isEmpty { throw .notSecured(.closed) }
            var text: [UInt8] = []
            try decrypt(received, session, into: &text)
            early += text
        }
        self.session = session
    }

    package func send(_ bytes: [UInt8]) throws(HTTPCallFailure) {
        guard let session else { return try write(bytes) }
        do throws(TLSFailure) { try session.send(bytes) } catch { throw .notSecured(.other("\(error)")) }
        try write(Self.output(of: session))
    }

    /// Waits for more, and adds it; false when nothing more comes.
    mutating func receive(_ input: inout [UInt8]) throws(HTTPCallFailure) -> Bool {
        let count = input.count
        defer { if input.count > count { hasReceived = true } }
        if !early.isEmpty {
            input += early
            early = []
            return true
        }
        while !hasEndedWell {
            let bytes = try read()
            guard let session else {
                input += bytes
                hasEndedWell = bytes.isEmpty
                return !bytes.isEmpty
            }
            if bytes.isEmpty { return false }
            try decrypt(bytes, session, into: &input)
            if input.count > count { return true }
        }
        return false
    }

    /// Decrypts what came, and sends what TLS answers to it.
    private mutating func decrypt(
        _ bytes: [UInt8], _ session: TLSSession, into text: inout [UInt8]
    ) throws(HTTPCallFailure) {
        var plain: [UInt8] = []
        let failure = bytes.withUnsafeBytes { bytes -> TLSFailure? in
            do throws(TLSFailure) { try session.receive(bytes) { plain += $0 } } catch { return error }
            return nil
        }
        text += plain
        hasEndedWell = session.state == .closed
        // After a fault, the output is an alert for the server.
        do throws(HTTPCallFailure) { try write(Self.output(of: session)) } catch { if failure == nil { throw error } }
        if let failure { throw .notSecured(session.serverFault ?? .other("\(failure)")) }
    }

    private static func output(of session: TLSSession) -> [UInt8] {
        var output: [UInt8] = []
        session.takeOutput { output += $0 }
        return output
    }

    private func write(_ bytes: [UInt8]) throws(HTTPCallFailure) {
        var rest = bytes[...]
        while !rest.isEmpty {
            guard Self.wait(socket.raw, POLLOUT, until: deadline) else { throw .timedOut(after: limit) }
            let count = rest.withUnsafeBytes { bytes in
                retryingOnInterrupt { Glibc.send(socket.raw, bytes.baseAddress!, bytes.count, Int32(MSG_NOSIGNAL)) }
            }
            // A server that refuses a request early closes before it has read all of it; its answer tells why.
            if count < 0 && (errno == EPIPE || errno == ECONNRESET) { return }
            if count < 0 && errno != EAGAIN { throw .lost(errno) }
            rest = rest.dropFirst(max(0, count))
        }
    }

    /// Empty at the end.
    private func read() throws(HTTPCallFailure) -> [UInt8] {
        while true {
            guard Self.wait(socket.raw, POLLIN, until: deadline) else { throw .timedOut(after: limit) }
            var buffer = [UInt8](repeating: 0, count: Self.pieceBytes)
            let count = retryingOnInterrupt { recv(socket.raw, &buffer, buffer.count, 0) }
            if count >= 0 { return Array(buffer.prefix(count)) }
            if errno != EAGAIN { throw .lost(errno) }
        }
    }

    private static func wait(_ descriptor: Int32, _ events: Int32, until deadline: Instant) -> Bool {
        while true {
            let left = deadline - Instant.now()
            var poll = pollfd(fd: descriptor, events: Int16(events), revents: 0)
            let ready = Glibc.poll(&poll, 1, Int32(clamping: (left.count + 999_999) / 1_000_000))
            if ready > 0 { return true }
            if ready == 0 || errno != EINTR { return false }
        }
    }
}
