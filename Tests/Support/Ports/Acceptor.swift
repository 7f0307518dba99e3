import Glibc
import Posix

/// The listening socket of a test server. After `serve`, it accepts connections until `stop` is called or the process
/// exits, so a test that needs only the address does not have to retain it.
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

    /// Calls `body` on a new thread for each connection. The socket is blocking, and `body` must close it.
    package func serve(_ body: @escaping @Sendable (Int32) -> Void) throws {
        try Thread(name: "acceptor") { [self] in
            while let connection = accept() {
                (try? Thread(name: "connection") { body(connection) })?.detach()
            }
        }.detach()
    }

    /// Refuses connections from now on.
    package func stop() { shutdown(listener, Int32(SHUT_RDWR)) }

    /// Waits for the next connection. Returns nil after `stop`.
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
