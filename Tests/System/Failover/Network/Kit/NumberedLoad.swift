import Glibc
import Posix
import Synchronization
import Waiting

/// A set of clients that each send numbered requests of several kinds in a loop, on one connection.
final class NumberedLoad: Sendable {
    struct TimeSpan: Sendable {
        var from: Instant
        var to: Instant
    }

    private struct State {
        var problems: [String] = []
        /// The start and end times of the small requests, per client.
        var timings: [[TimeSpan]]
    }

    private static let intervalMilliseconds: Int32 = 100

    /// Whether a connection may close and lose its in-flight request. The client then reconnects instead of reporting a
    /// problem.
    private let allowsReconnect: Bool
    private let state: Lock<State>
    private let responseCount = Atomic(0)
    private let isStopping = Atomic(false)
    private let mayConnect = Atomic(true)
    private let threads = Lock<[Posix.Thread]>([])

    /// Starts the clients, distributed over the addresses.
    init(clients count: Int, to addresses: [SocketAddress], allowsReconnect: Bool = false) throws {
        self.allowsReconnect = allowsReconnect
        state = Lock(State(timings: Array(repeating: [], count: count)))
        for client in 0..<count {
            let address = addresses[client % addresses.count]
            let thread = try Posix.Thread(name: "client", stackBytes: 512 << 10) { [self] in run(client, address) }
            threads.withLock { $0.append(thread) }
        }
    }

    var problems: [String] { state.withLock { $0.problems } }
    var timings: [[TimeSpan]] { state.withLock { $0.timings } }

    /// Returns true if there have been as many responses as there are clients since the last call that returned true,
    /// or if a request has failed.
    func hasProgressed() -> Bool {
        guard responseCount.load(ordering: .relaxed) >= state.withLock({ $0.timings.count }) || !problems.isEmpty else {
            return false
        }
        responseCount.store(0, ordering: .relaxed)
        return true
    }

    /// Runs `body`. Clients whose connections close in the meantime reconnect only after it returns.
    func withoutNewConnections<Result>(_ body: () throws -> Result) rethrows -> Result {
        mayConnect.store(false, ordering: .relaxed)
        defer { mayConnect.store(true, ordering: .relaxed) }
        return try body()
    }

    func stop() {
        isStopping.store(true, ordering: .relaxed)
        for thread in threads.withLock({ $0 }) { thread.join() }
    }

    private func run(_ client: Int, _ address: SocketAddress) {
        guard var connection = BlockingConnection(to: address) else { return report("no connection to \(address)") }
        var timings: [TimeSpan] = []
        var count: UInt32 = 0
        while !isStopping.load(ordering: .relaxed) {
            count += 1
            let request = NumberedRequest(Self.kind(client, count), UInt32(client) << 20 | count)
            let start = Instant.now()
            guard connection.send(request.bytes), let response = connection.receive() else {
                if allowsReconnect, !connection.hasTimedOut,
                    let next = eventually({
                        mayConnect.load(ordering: .relaxed) ? BlockingConnection(to: address) : nil
                    })
                {
                    connection = next
                    continue
                }
                report("\(request.path) on \(address) got no answer after \(Instant.now() - start)")
                break
            }
            if !response.startLine.hasPrefix("HTTP/1.1 200 ")
                || !NumberedRequest.bytesEqual(response.body, request.responseBody)
            {
                report("\(request.path) got another answer: \(response.startLine)")
                break
            }
            responseCount.add(1, ordering: .relaxed)
            if request.kind == .small { timings.append(TimeSpan(from: start, to: .now())) }
            _ = poll(nil, 0, Self.intervalMilliseconds)
        }
        state.withLock { $0.timings[client] = timings }
    }

    /// One request in eight is a large download or upload.
    private static func kind(_ client: Int, _ count: UInt32) -> NumberedRequest.Kind {
        switch (client + Int(count)) % 16 {
        case 0: .big
        case 8: .upload
        case _: .small
        }
    }

    private func report(_ problem: String) { state.withLock { $0.problems.append(problem) } }
}
