import Glibc
import Posix

/// The listening socket of a test's server. Once it serves, it does so until `stop` or to the end of the process: a test
/// that only needs the address may let go of it.
package final class Acceptor: Sendable {
    package let address: SocketAddress
    private let listener: Int32

    package init(
        at address: SocketAddress = freeAddress(), options: Socket.ListenOptions = [], backlog: Int32 = 4096
    ) throws {
        self.address = address
        listener = try Socket.listen(on: address, options: options, backlog: backlog).take()
        _ = fcntl(listener, F_SETFL, 0)
    }

    deinit { close(listener) }

    /// Calls `body` with each connection, on a thread of its own. The socket blocks, and `body` owns it.
    package func serve(_ body: @escaping @Sendable (Int32) -> Void) throws {
        try Thread(name: "acceptor") { [self] in
            while let connection = accept() {
                (try? Thread(name: "connection") { body(connection) })?.detach()
            }
        }.detach()
    }

    /// Refuses connections from now on.
    package func stop() { shutdown(listener, Int32(SHUT_RDWR)) }

    /// Nil after `stop`.
    private func accept() -> Int32? {
        var peer = address
        do {
            guard let socket = try Socket.accept(from: listener, peer: &peer) else { return accept() }
            _ = fcntl(socket.raw, F_SETFL, 0)
            return socket.take()
        } catch {
            return nil
        }
    }
}
