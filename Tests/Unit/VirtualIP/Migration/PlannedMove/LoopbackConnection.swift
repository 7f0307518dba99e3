import Glibc
import Posix
import Testing
import VirtualIP

/// Both ends of a TCP connection over the loopback interface.
final class LoopbackConnection {
    enum ClientReadResult: Equatable {
        case bytes(String)
        case failure(Int32)
    }

    /// The server's listening address.
    let address: SocketAddress
    private let client: FileDescriptor
    private let listener: FileDescriptor
    private let server: Int32

    init() throws {
        listener = try Socket.listen(on: #require(SocketAddress("127.0.0.1:0")), options: .reusePort)
        address = try #require(Socket.localAddress(of: listener.raw))
        client = try Socket.startConnecting(to: address)
        try Self.wait(for: POLLOUT, client.raw)
        try Self.wait(for: POLLIN, listener.raw)
        var peer = address
        server = try #require(try Socket.accept(from: listener.raw, peer: &peer)?.take())
    }

    /// Puts the server's socket in TCP repair mode and transfers its ownership. Call it only once.
    func captureServer() throws -> TCPRepairSocket { try TCPRepairSocket(capturing: FileDescriptor(owning: server)) }

    /// Transfers the ownership of the server's socket. Call it only once.
    func detachServer() -> DetachedSocket { DetachedSocket(descriptor: server, unread: []) }

    /// Sends `text` from the client and waits until the server's socket is readable.
    func clientSends(_ text: String) throws {
        try clientSendsWithoutWaiting(text)
        try Self.wait(for: POLLIN, server)
    }

    func clientSendsWithoutWaiting(_ text: String) throws {
        try #require(send(client.raw, text, text.utf8.count, 0) == text.utf8.count)
    }

    func clientReceives() throws -> ClientReadResult {
        try Self.wait(for: POLLIN, client.raw)
        var bytes = [UInt8](repeating: 0, count: 64)
        let count = recv(client.raw, &bytes, bytes.count, 0)
        return count < 0 ? .failure(errno) : .bytes(String(decoding: bytes[..<count], as: UTF8.self))
    }

    private static func wait(for events: Int32, _ raw: Int32) throws {
        var pollFD = pollfd(fd: raw, events: Int16(events), revents: 0)
        try #require(poll(&pollFD, 1, 20_000) == 1)
    }
}
