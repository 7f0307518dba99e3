import Glibc
import Model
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
            let oldHolder = try cluster.waitForHolder()
            try load.waitForSuccesses()
            switch move {
            case .transfer: try cluster.transfer(from: oldHolder)
            case .drain: try cluster.runWithRetries(["node", "drain", "--yes", "gw\(oldHolder)"], at: oldHolder)
            case .terminate: cluster.signal(SIGTERM, oldHolder)
            }
            _ = try cluster.waitForHolder(otherThan: oldHolder)
            try load.waitForSuccesses()
            switch move {
            case .transfer: break
            case .drain: try cluster.runWithRetries(["node", "undrain", "gw\(oldHolder)"], at: oldHolder)
            case .terminate: cluster.waitForExit(oldHolder)
            }
        }
        load.stop()
        #expect(load.failures == 0, "\(cluster.logs())")
    }

    /// Covers idle connections, and one whose request starts before the move and is completed after it.
    @Test func openConnectionsMigrateToNextHolder() throws {
        let cluster = try NetworkCluster(timing: .wan)
        var oldHolder = try cluster.waitForHolder()
        let idle = try (0..<200).map { _ in try PersistentConnection(to: NetworkCluster.service) }
        let partial = try PersistentConnection(to: NetworkCluster.service)
        for _ in 0..<2 {
            for connection in idle { #expect(try connection.get()?.hasPrefix("HTTP/1.1 200 ") == true) }
            try partial.send("GET / HTTP/1.1\r\nHo")
            try cluster.transfer(from: oldHolder)
            oldHolder = try cluster.waitForHolder(otherThan: oldHolder)
            try partial.send("st: test\r\n\r\n")
            #expect(try partial.receiveResponse()?.hasPrefix("HTTP/1.1 200 ") == true, "\(cluster.logs())")
            let served = try idle.filter { try $0.get()?.hasPrefix("HTTP/1.1 200 ") == true }
            #expect(served.count == idle.count, "\(cluster.logs())")
        }
    }

    /// The clients send requests in a loop and never reconnect.
    @Test func busyConnectionsSurviveManyMoves() throws {
        let cluster = try NetworkCluster(timing: .wan)
        let load = try RequestLoop(threads: 8) {
            let connection = try? PersistentConnection(to: NetworkCluster.service)
            return { (try? connection?.get())?.hasPrefix("HTTP/1.1 200 ") == true }
        }
        var oldHolder = try cluster.waitForHolder()
        for _ in 0..<5 {
            try load.waitForSuccesses()
            try cluster.transfer(from: oldHolder)
            oldHolder = try cluster.waitForHolder(otherThan: oldHolder)
        }
        try load.waitForSuccesses()
        load.stop()
        #expect(load.failures == 0, "\(cluster.logs())")
    }

    /// The last response before the move has `Connection: close`.
    @Test func connectionsCloseGracefullyWithoutMigration() throws {
        let cluster = try NetworkCluster(timing: .wan, moveTimeout: "20s", movesConnections: false)
        let oldHolder = try cluster.waitForHolder()
        let connection = try PersistentConnection(to: NetworkCluster.service)
        #expect(try connection.get()?.contains("Connection: close") == false)
        let command = try cluster.spawn(["leader", "transfer"], at: oldHolder)
        let lastResponse = eventually { () -> String? in
            guard let response = try? connection.get() else { return "closed without a word" }
            return response.contains("Connection: close") ? response : nil
        }
        #expect(lastResponse?.hasPrefix("HTTP/1.1 200 ") == true, "\(lastResponse ?? "never told")")
        #expect(command.wait() == .exited(status: 0))
    }
}

/// A set of threads that send requests in a loop and count the failures.
private final class RequestLoop: Sendable {
    private let isStopping = Atomic(false)
    private let succeeded = Atomic(0)
    private let failed = Atomic(0)
    private let threads = Lock<[Posix.Thread]>([])

    /// - Parameter makeClient: Called once per thread. Returns a closure that sends one request and returns whether it
    ///   succeeded.
    init(threads count: Int, makeClient: @escaping @Sendable () -> () -> Bool) throws {
        for _ in 0..<count {
            let thread = try Posix.Thread(name: "load") { [self] in
                let sendRequest = makeClient()
                while !isStopping.load(ordering: .relaxed) {
                    if sendRequest() {
                        succeeded.add(1, ordering: .relaxed)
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
    func waitForSuccesses() throws {
        let target = succeeded.load(ordering: .relaxed) + 10
        try #require(eventually { succeeded.load(ordering: .relaxed) > target ? true : nil } == true)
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
        return try receiveResponse()
    }

    func send(_ text: String) throws {
        let bytes = Array(text.utf8)
        _ = Glibc.send(socket.raw, bytes, bytes.count, Int32(MSG_NOSIGNAL))
    }

    /// Returns the bytes of one read, which start with the response head. Returns an empty string at EOF, and nil on an
    /// error.
    func receiveResponse() throws -> String? {
        try #require(wait(POLLIN), "an answer or the end")
        var buffer = [UInt8](repeating: 0, count: 4096)
        let count = recv(socket.raw, &buffer, buffer.count, 0)
        return count < 0 ? nil : String(decoding: buffer[..<count], as: UTF8.self)
    }

    private func wait(_ events: Int32) -> Bool {
        var pollEntry = pollfd(fd: socket.raw, events: Int16(events), revents: 0)
        return poll(&pollEntry, 1, 60_000) == 1
    }
}
