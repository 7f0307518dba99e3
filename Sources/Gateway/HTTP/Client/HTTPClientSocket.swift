import Glibc
import Posix
import TLS

/// A non-blocking client connection, with or without TLS, for gwnode's own requests: health checks, drills, CLI
/// commands and requests to web servers. The caller waits for `interest` and continues when the socket is ready.
public final class HTTPClientSocket {
    enum EOFKind {
        /// The server closed the connection cleanly. With TLS this requires a close_notify alert, because anyone on the
        /// path can close a TCP connection.
        case clean
        case truncated
    }

    private static let readSize = 16 << 10

    private let socket: FileDescriptor
    /// The server's address or socket path, for error messages.
    private let peer: any CustomStringConvertible
    public private(set) var session: InMemoryTLSConnection?
    private var isConnected = false
    /// Bytes that still have to be written to the socket, already encrypted if TLS is used.
    private var unsent: ArraySlice<UInt8> = []
    /// Received plaintext. The caller removes the bytes that it has consumed.
    public var input: [UInt8] = []
    private(set) var hasReceived = false
    private(set) var eof: EOFKind?

    /// Starts a non-blocking connect.
    public init(
        to address: SocketAddress, from source: IPAddress? = nil, as authority: ConnectionAuthority = .relayed
    ) throws(HTTPClientError) {
        peer = address
        do throws(SystemError) { socket = try Socket.startConnecting(to: address, from: source, as: authority) } catch {
            throw .unreachable("\(address)", error.code)
        }
    }

    public init(toUnix path: String) throws(HTTPClientError) {
        peer = path
        do throws(SystemError) { socket = try UnixSocket.startConnecting(to: path) } catch {
            throw .unreachable(path, error.code)
        }
    }

    /// Connects to a Unix socket that someone else has named, if `policy` allows it.
    public init(toUnix path: String, under policy: UnixSocketPolicy) throws(HTTPClientError) {
        peer = path
        do throws(SystemError) { socket = try policy.connect(to: path) } catch { throw .unreachable(path, error.code) }
    }

    var peerName: String { peer.description }

    public var descriptor: Int32 { socket.raw }

    public var interest: EpollEvents { !isConnected ? .write : unsent.isEmpty ? .read : [.read, .write] }

    public var isAtEOF: Bool { eof != nil }

    /// Starts the TLS handshake. What was sent before, such as a PROXY header, precedes it in plain text.
    public func startTLS(_ session: InMemoryTLSConnection) throws(HTTPClientError) {
        self.session = session
        do throws(TLSError) { try session.startHandshake() } catch { throw .tlsSetupFailed(error) }
        try flush()
    }

    /// Advances the TCP connect and the TLS handshake. Returns true once a request can be sent.
    public func continueConnecting() throws(HTTPClientError) -> Bool {
        if !isConnected {
            let code = Socket.pendingError(socket.raw)
            if code != 0 { throw .unreachable(peerName, code) }
            isConnected = true
            try flush()
        }
        while session?.state == .handshake {
            if isAtEOF { throw .tlsFailed(.closed) }
            do throws(HTTPClientError) { guard try receive() else { return false } } catch {
                // A server that closes its socket with unread data aborts the handshake with a TCP reset.
                throw error == .connectionLost(ECONNRESET) ? .tlsFailed(.closed) : error
            }
        }
        return true
    }

    /// Sends the bytes without blocking. Bytes that the kernel does not accept at once are flushed while the response
    /// is being received.
    public func send(_ bytes: [UInt8]) throws(HTTPClientError) {
        if let session {
            do throws(TLSError) { try session.send(bytes) } catch { throw .tlsFailed(.other("\(error)")) }
        } else {
            unsent += bytes
        }
        try flush()
    }

    /// Reads once from the socket. Returns false if there was neither data nor EOF. If this throws, `input` still holds
    /// the data that arrived before the error.
    public func receive() throws(HTTPClientError) -> Bool {
        try flush()
        let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: Self.readSize, alignment: 1)
        defer { buffer.deallocate() }
        let count = retryingOnInterrupt { recv(socket.raw, buffer.baseAddress, buffer.count, 0) }
        if count < 0 {
            if errno == EAGAIN { return false }
            throw .connectionLost(errno)
        }
        defer { if !input.isEmpty { hasReceived = true } }
        let received = UnsafeRawBufferPointer(rebasing: buffer[..<count])
        if count == 0 {
            eof = eof ?? (session == nil ? .clean : .truncated)
        } else if let session {
            try decrypt(received, session)
        } else {
            input += received
        }
        return true
    }

    private func decrypt(_ bytes: UnsafeRawBufferPointer, _ session: InMemoryTLSConnection) throws(HTTPClientError) {
        var tlsError: TLSError?
        do throws(TLSError) { try session.receive(bytes) { input += $0 } } catch { tlsError = error }
        if session.state == .closed { eof = .clean }
        // Flush even after a TLS error, because an alert may be pending for the server.
        do throws(HTTPClientError) { try flush() } catch { if tlsError == nil { throw error } }
        if let tlsError { throw .tlsFailed(session.outboundFailure ?? .other("\(tlsError)")) }
    }

    private func flush() throws(HTTPClientError) {
        session?.takeOutput { unsent += $0 }
        while isConnected, !unsent.isEmpty {
            let count = unsent.withUnsafeBytes { bytes in
                retryingOnInterrupt { Glibc.send(socket.raw, bytes.baseAddress!, bytes.count, Int32(MSG_NOSIGNAL)) }
            }
            switch count < 0 ? errno : 0 {
            case 0: unsent = unsent.dropFirst(count)
            case EAGAIN: return
            // A server that rejects a request early closes before it has read all of it. Its response explains why, so
            // keep reading.
            case EPIPE, ECONNRESET: unsent = []
            case let code: throw .connectionLost(code)
            }
        }
    }
}
