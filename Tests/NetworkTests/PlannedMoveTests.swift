import Gateway
import Glibc
import Namespaces
import Posix
import Synchronization
import Testing
import Waiting

/// Tests planned moves of the virtual address under continuous load. No request may fail.
@Suite(.serialized, .enabled(if: Namespace.isInside(.root), "runs inside NetworkTests"))
struct PlannedMoveTests {
    private enum Move: CaseIterable {
        case transfer, drain, terminate
    }

    @Test func noRequestFails() throws {
        let cluster = try NetworkCluster(timing: .wan)
        // A request that takes this long counts as failed. A slow machine alone does not reach the timeout.
        let load = try RequestLoop(threads: 4) { { get(NetworkCluster.service, within: .seconds(20)) } }
        for move in Move.allCases {
            let former = try cluster.holder()
            try load.waitForAnswers()
            switch move {
            case .transfer: try cluster.transfer(from: former)
            case .drain: try cluster.order(["node", "drain", "gw\(former)"], at: former)
            case .terminate: cluster.signal(SIGTERM, former)
            }
            _ = try cluster.holder(otherThan: former)
            try load.waitForAnswers()
            switch move {
            case .transfer: break
            case .drain: try cluster.order(["node", "undrain", "gw\(former)"], at: former)
            case .terminate: cluster.waitForEnd(former)
            }
        }
        load.stop()
        #expect(load.failures == 0, "\(cluster.logs())")
    }

    /// Covers idle connections, and one whose request starts before the move and is completed after it.
    @Test func openConnectionsGoOnAtTheNextHolder() throws {
        let cluster = try NetworkCluster(timing: .wan)
        var former = try cluster.holder()
        let idle = try (0..<200).map { _ in try PersistentConnection(to: NetworkCluster.service) }
        let begun = try PersistentConnection(to: NetworkCluster.service)
        for _ in 0..<2 {
            for connection in idle { #expect(try connection.get()?.hasPrefix("HTTP/1.1 200 ") == true) }
            try begun.send("GET / HTTP/1.1\r\nHo")
            try cluster.transfer(from: former)
            former = try cluster.holder(otherThan: former)
            try begun.send("st: test\r\n\r\n")
            #expect(try begun.answer()?.hasPrefix("HTTP/1.1 200 ") == true, "\(cluster.logs())")
            let answered = try idle.filter { try $0.get()?.hasPrefix("HTTP/1.1 200 ") == true }
            #expect(answered.count == idle.count, "\(cluster.logs())")
        }
    }

    /// The clients send requests in a loop and never reconnect.
    @Test func busyConnectionsGoOnThroughManyMoves() throws {
        let cluster = try NetworkCluster(timing: .wan)
        let load = try RequestLoop(threads: 8) {
            let connection = try? PersistentConnection(to: NetworkCluster.service)
            return { (try? connection?.get())?.hasPrefix("HTTP/1.1 200 ") == true }
        }
        var former = try cluster.holder()
        for _ in 0..<5 {
            try load.waitForAnswers()
            try cluster.transfer(from: former)
            former = try cluster.holder(otherThan: former)
        }
        try load.waitForAnswers()
        load.stop()
        #expect(load.failures == 0, "\(cluster.logs())")
    }

    /// The last response before the move has `Connection: close`.
    @Test func openConnectionsEndInOrder() throws {
        let cluster = try NetworkCluster(timing: .wan, moveTimeout: "20s", movesConnections: false)
        let former = try cluster.holder()
        let asking = try PersistentConnection(to: NetworkCluster.service)
        #expect(try asking.get()?.contains("Connection: close") == false)
        let order = try cluster.beginOrder(["leader", "transfer"], at: former)
        let end = eventually { () -> String? in
            guard let answer = try? asking.get() else { return "closed without a word" }
            return answer.contains("Connection: close") ? answer : nil
        }
        #expect(end?.hasPrefix("HTTP/1.1 200 ") == true, "\(end ?? "never told")")
        #expect(order.wait() == .exited(status: 0))
    }
}

/// A set of threads that send requests in a loop and count the failures.
private final class RequestLoop: Sendable {
    private let isStopping = Atomic(false)
    private let answered = Atomic(0)
    private let failed = Atomic(0)
    private let threads = Mutex<[Posix.Thread]>([])

    /// - Parameter makeClient: Called once per thread. Returns a closure that sends one request and returns whether it
    ///   succeeded.
    init(threads count: Int, makeClient: @escaping @Sendable () -> () -> Bool) throws {
        for _ in 0..<count {
            let thread = try Posix.Thread(name: "load") { [self] in
                let isAnswered = makeClient()
                while !isStopping.load(ordering: .relaxed) {
                    if isAnswered() {
                        answered.add(1, ordering: .relaxed)
                    } else {
                        failed.add(1, ordering: .relaxed)
                    }
                    _ = poll(nil, 0, 2)
                }
            }
            threads.withLock { $0.append(thread) }
        }
    }

    var failures: Int { failed.load(ordering: .relaxed) }

    /// Waits until more than ten further requests have succeeded.
    func waitForAnswers() throws {
        let wanted = answered.load(ordering: .relaxed) + 10
        try #require(eventually { answered.load(ordering: .relaxed) > wanted ? true : nil } == true)
    }

    func stop() {
        isStopping.store(true, ordering: .relaxed)
        for thread in threads.withLock({ $0 }) { thread.join() }
    }
}

/// An HTTP/1.1 client connection that stays open between requests.
private final class PersistentConnection {
    private let socket: FileDescriptor

    init(to address: SocketAddress) throws {
        socket = try Socket.startConnecting(to: address)
        try #require(wait(POLLOUT))
    }

    /// Sends `GET /` and returns the result of `receiveResponse`.
    func get() throws -> String? {
        try send("GET / HTTP/1.1\r\nHost: test\r\n\r\n")
        return try answer()
    }

    func send(_ text: String) throws {
        let bytes = Array(text.utf8)
        _ = Glibc.send(socket.raw, bytes, bytes.count, Int32(MSG_NOSIGNAL))
    }

    /// Returns the bytes of one read, which start with the response head. Returns an empty string at EOF, and nil on an
    /// error.
    func answer() throws -> String? {
        try #require(wait(POLLIN), "an answer or the end")
        var buffer = [UInt8](repeating: 0, count: 4096)
        let count = recv(socket.raw, &buffer, buffer.count, 0)
        return count < 0 ? nil : String(decoding: buffer[..<count], as: UTF8.self)
    }

    private func wait(_ events: Int32) -> Bool {
        var waiting = pollfd(fd: socket.raw, events: Int16(events), revents: 0)
        return poll(&waiting, 1, 60_000) == 1
    }
}
