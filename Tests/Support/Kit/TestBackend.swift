import Ports
import Posix
import Synchronization
import TLS
import Waiting

/// A scripted backend that listens on its own port and uses one thread per connection.
final class TestBackend: Sendable {
    private let acceptor: Acceptor
    private let state = Lock(State())
    private let server: TLSServerContext?

    private struct State {
        var connections = 0
        /// The number of TLS connections that resumed a session.
        var resumed = 0
        var subjects: [String] = []
        var requests: [TestSocket.Message] = []
        var isReleased = false
    }

    /// Serves each connection with `serve` and closes it when `serve` returns or throws. Uses TLS if `server` is given.
    init(
        at endpoint: SocketAddress = freeAddress(), tls server: TLSServerContext? = nil,
        _ serve: @escaping @Sendable (TestSocket, TestBackend) throws -> Void
    ) throws {
        acceptor = try Acceptor(at: endpoint)
        self.server = server
        try acceptor.serve { [self] in run(TestSocket($0), serve) }
    }

    /// Responds to each request with the text that `respond` returns.
    convenience init(
        at endpoint: SocketAddress = freeAddress(), tls server: TLSServerContext? = nil,
        responding respond: @escaping @Sendable (TestSocket.Message) -> String
    ) throws {
        try self.init(at: endpoint, tls: server) { socket, backend in
            while true {
                let request = try socket.readMessage()
                backend.record(request)
                try socket.send(respond(request))
            }
        }
    }

    /// Responds to each request with status 200 and `name` as the body.
    convenience init(
        named name: String, at endpoint: SocketAddress = freeAddress(), tls server: TLSServerContext? = nil
    ) throws {
        try self.init(
            at: endpoint, tls: server,
            responding: { _ in
                "HTTP/1.1 200 OK\r\nContent-Length: \(name.utf8.count)\r\nX-Backend: \(name)\r\n\r\n\(name)"
            })
    }

    private func run(_ socket: TestSocket, _ serve: (TestSocket, TestBackend) throws -> Void) {
        state.withLock { $0.connections += 1 }
        if let server {
            guard let peer = try? TLSTestPeer(serving: server), (try? socket.startTLS(peer)) != nil else { return }
            state.withLock { state in
                if peer.isResumed { state.resumed += 1 }
                state.subjects.append(peer.peerSubject)
            }
        }
        try? serve(socket, self)
    }

    func record(_ request: TestSocket.Message) { state.withLock { $0.requests.append(request) } }

    var address: SocketAddress { acceptor.address }
    var requests: [TestSocket.Message] { state.withLock { $0.requests } }
    var connectionCount: Int { state.withLock { $0.connections } }
    var resumedCount: Int { state.withLock { $0.resumed } }
    var subjects: [String] { state.withLock { $0.subjects } }

    /// Unblocks all current and future calls of `waitForRelease`.
    func release() { state.withLock { $0.isReleased = true } }

    /// Waits up to twenty seconds for a call of `release`.
    func waitForRelease() -> Bool { wait { $0.isReleased } }

    /// Waits up to twenty seconds until `count` requests have been recorded.
    func waitForRequests(_ count: Int) -> Bool { wait { $0.requests.count >= count } }

    private func wait(until condition: (State) -> Bool) -> Bool {
        becomesTrue { condition(state.withLock { $0 }) }
    }

    /// Refuses connections from now on.
    func stop() { acceptor.stop() }
}
