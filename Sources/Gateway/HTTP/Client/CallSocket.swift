import Glibc
import Posix
import TLS

/// A connection of gwnode's own to a server, with TLS or without: of a health check, a drill, a command, or a question to
/// the web. Nothing of it waits. Its user goes on whenever the socket is ready for what is `awaited`.
package final class CallSocket {
    enum End {
        /// The server said that nothing more comes: with TLS by a word of it, as anybody on the way can end a connection.
        case orderly
        case cutOff
    }

    private static let pieceBytes = 16 << 10

    private let socket: FileDescriptor
    /// For messages.
    let place: String
    private(set) var session: TLSSession?
    private var isConnected = false
    /// For the wire.
    private var unsent: ArraySlice<UInt8> = []
    /// Plain text that has come, until its user takes it away.
    package var input: [UInt8] = []
    private(set) var hasReceived = false
    private(set) var end: End?

    /// Begins to connect.
    /// - Parameter introduction: what it says first, also before a handshake.
    package init(to address: SocketAddress, introduction: [UInt8] = []) throws(HTTPCallFailure) {
        place = "\(address)"
        unsent = introduction[...]
        do throws(SystemError) { socket = try Socket.startConnecting(to: address) } catch {
            throw .unreachable("\(address)", error.code)
        }
    }

    package init(toUnix path: String) throws(HTTPCallFailure) {
        place = path
        do throws(SystemError) { socket = try UnixSocket.startConnecting(to: path) } catch {
            throw .unreachable(path, error.code)
        }
    }

    var descriptor: Int32 { socket.raw }

    package var awaited: pollfd {
        let events = isConnected ? POLLIN | (unsent.isEmpty ? 0 : POLLOUT) : POLLOUT
        return pollfd(fd: socket.raw, events: Int16(events), revents: 0)
    }

    package var hasEnded: Bool { end != nil }

    /// Before anything is sent.
    func secure(_ session: TLSSession) throws(HTTPCallFailure) {
        self.session = session
        do throws(TLSFailure) { try session.begin() } catch { throw .unusable(error) }
        try flush()
    }

    /// Goes on to connect and to shake hands. True when a request can be sent.
    package func open() throws(HTTPCallFailure) -> Bool {
        if !isConnected {
            let code = Socket.pendingError(socket.raw)
            if code != 0 { throw .unreachable(place, code) }
            isConnected = true
            try flush()
        }
        while session?.state == .handshake {
            if hasEnded { throw .notSecured(.closed) }
            do throws(HTTPCallFailure) { guard try receive() else { return false } } catch {
                // A server that closes what it did not read ends a handshake by a reset.
                throw error == .lost(ECONNRESET) ? .notSecured(.closed) : error
            }
        }
        return true
    }

    /// What the kernel does not take at once leaves while the answer is received.
    package func send(_ bytes: [UInt8]) throws(HTTPCallFailure) {
        if let session {
            do throws(TLSFailure) { try session.send(bytes) } catch { throw .notSecured(.other("\(error)")) }
        } else {
            unsent += bytes
        }
        try flush()
    }

    /// Reads a piece, or the end. False when there was neither. `input` has what came before a failure, too.
    package func receive() throws(HTTPCallFailure) -> Bool {
        try flush()
        var piece = [UInt8](repeating: 0, count: Self.pieceBytes)
        let count = retryingOnInterrupt { recv(socket.raw, &piece, Self.pieceBytes, 0) }
        if count < 0 {
            if errno == EAGAIN { return false }
            throw .lost(errno)
        }
        defer { if !input.isEmpty { hasReceived = true } }
        if count == 0 {
            end = end ?? (session == nil ? .orderly : .cutOff)
        } else if let session {
            try decrypt(piece[..<count], session)
        } else {
            input += piece[..<count]
        }
        return true
    }

    private func decrypt(_ bytes: ArraySlice<UInt8>, _ session: TLSSession) throws(HTTPCallFailure) {
        let failure = bytes.withUnsafeBytes { bytes -> TLSFailure? in
            do throws(TLSFailure) { try session.receive(bytes) { input += $0 } } catch { return error }
            return nil
        }
        if session.state == .closed { end = .orderly }
        // After a fault, there is an alert for the server.
        do throws(HTTPCallFailure) { try flush() } catch { if failure == nil { throw error } }
        if let failure { throw .notSecured(session.serverFault ?? .other("\(failure)")) }
    }

    private func flush() throws(HTTPCallFailure) {
        session?.takeOutput { unsent += $0 }
        while isConnected, !unsent.isEmpty {
            let count = unsent.withUnsafeBytes { bytes in
                retryingOnInterrupt { Glibc.send(socket.raw, bytes.baseAddress!, bytes.count, Int32(MSG_NOSIGNAL)) }
            }
            switch count < 0 ? errno : 0 {
            case 0: unsent = unsent.dropFirst(count)
            case EAGAIN: return
            // A server that refuses a request early closes before it has read all of it; its answer tells why.
            case EPIPE, ECONNRESET: unsent = []
            case let code: throw .lost(code)
            }
        }
    }
}
