import Ports
import Posix
import Synchronization
import TLS
import Waiting

/// A backend on a port of its own, with a thread for each connection.
final class TestBackend: Sendable {
    private let acceptor: Acceptor
    private let state = Mutex(State())
    private let server: TLSServer?

    private struct State {
        var connections = 0
        /// Of those that are secured: how many resumed a session, and what the others showed.
        var resumed = 0
        var subjects: [String] = []
        var requests: [Wire.Message] = []
        var mayGo = false
    }

    /// Serves each connection with `serve`, and closes it when that returns or throws. With `server` over TLS.
    init(
        at place: SocketAddress = freeAddress(), secured server: TLSServer? = nil,
        _ serve: @escaping @Sendable (Wire, TestBackend) throws -> Void
    ) throws {
        acceptor = try Acceptor(at: place)
        self.server = server
        try acceptor.serve { [self] in run(Wire($0), serve) }
    }

    /// Answers each request of a connection with what `answer` returns.
    convenience init(
        at place: SocketAddress = freeAddress(), secured server: TLSServer? = nil,
        answering answer: @escaping @Sendable (Wire.Message) -> String
    ) throws {
        try self.init(at: place, secured: server) { wire, backend in
            while true {
                let request = try wire.message()
                backend.record(request)
                try wire.send(answer(request))
            }
        }
    }

    /// Answers 200 with `name` as body.
    convenience init(
        named name: String, at place: SocketAddress = freeAddress(), secured server: TLSServer? = nil
    ) throws {
        try self.init(
            at: place, secured: server,
            answering: { _ in
                "HTTP/1.1 200 OK\r\nContent-Length: \(name.utf8.count)\r\nX-Backend: \(name)\r\n\r\n\(name)"
            })
    }

    private func run(_ wire: Wire, _ serve: (Wire, TestBackend) throws -> Void) {
        state.withLock { $0.connections += 1 }
        if let server {
            guard let end = try? SecureEnd(serving: server), (try? wire.secure(end)) != nil else { return }
            state.withLock { state in
                if end.isResumed { state.resumed += 1 }
                state.subjects.append(end.peerSubject)
            }
        }
        try? serve(wire, self)
    }

    func record(_ request: Wire.Message) { state.withLock { $0.requests.append(request) } }

    var address: SocketAddress { acceptor.address }
    var requests: [Wire.Message] { state.withLock { $0.requests } }
    var connectionCount: Int { state.withLock { $0.connections } }
    var resumedCount: Int { state.withLock { $0.resumed } }
    var subjects: [String] { state.withLock { $0.subjects } }

    /// Lets a connection go on that waits in `waitForGo`.
    func go() { state.withLock { $0.mayGo = true } }

    /// Waits, at most twenty seconds, for the test to call `go`.
    func waitForGo() -> Bool { wait { $0.mayGo } }

    /// The same until so many requests are recorded.
    func waitForRequests(_ count: Int) -> Bool { wait { $0.requests.count >= count } }

    private func wait(until condition: (State) -> Bool) -> Bool {
        becomesTrue { condition(state.withLock { $0 }) }
    }

    /// Refuses connections from now on.
    func stop() { acceptor.stop() }
}
