import FoundationEssentials
import Glibc
import Posix
import Synchronization
import Testing

/// Asks again and again, and notes what a rate limit lets through.
private final class LimitProbe: Sendable {
    private let state = Mutex((admitted: 0, refused: 0, isStopping: false))
    private let thread = Mutex<Posix.Thread?>(nil)

    init(_ address: SocketAddress) throws {
        let thread = try Posix.Thread(name: "limited") { [self] in
            while !state.withLock({ $0.isStopping }) { try? ask(address) }
        }
        self.thread.withLock { $0 = thread }
    }

    private func ask(_ address: SocketAddress) throws {
        var client = try BlockingClient(address, timeoutMilliseconds: 1000)
        while !state.withLock({ $0.isStopping }) {
            let status = try client.request("GET", "/limited", fields: ["X-Tenant": "a"]).status
            state.withLock { state in
                if status == 200 { state.admitted += 1 } else if status == 429 { state.refused += 1 }
            }
        }
    }

    var admitted: Int { state.withLock { $0.admitted } }

    func stop() -> (admitted: Int, refused: Int) {
        state.withLock { $0.isStopping = true }
        thread.withLock { $0 }?.join()
        return state.withLock { ($0.admitted, $0.refused) }
    }
}

extension ClusterTests {
    /// One count for all nodes, whichever the clients ask.
    @Suite struct RateLimitTests {
        private static let (perSecond, burst) = (200.0, 200.0)

        private func cluster() throws -> TestCluster {
            let cluster = try TestCluster()
            let file = cluster.gatewayFile().replacing(
                "routes: [",
                with: """
                    rateLimits: [{ name: "tenant", requests: 200, per: "1s", by: "header:X-Tenant" }],
                    routes: [{ path: "/limited", upstream: "round-robin", rateLimits: ["tenant"] },
                    """)
            let path = "\(cluster.directory)/limited.json5"
            try file.write(toFile: path, atomically: false, encoding: .utf8)
            let (status, output) = try cluster.runUntilTaken(["config", "apply", path])
            try #require(status == 0, "\(output)")
            for node in cluster.nodes {
                let isServed = eventually {
                    var client = try? BlockingClient(node.proxy)
                    return (try? client?.request("GET", "/limited", fields: ["X-Tenant": "b"]))?.status == 200
                        ? true : nil
                }
                try #require(isServed == true)
            }
            return cluster
        }

        /// Several at the virtual address, one at each node's own.
        private func probes(_ cluster: TestCluster) throws -> [LimitProbe] {
            try [cluster.virtualAddress, cluster.virtualAddress].map(LimitProbe.init)
                + cluster.nodes.map { try LimitProbe($0.proxy) }
        }

        /// Lets clients ask while `event` happens to the cluster, and compares what they got with the limit.
        /// - Parameter more: the seconds of which requests may come again.
        private func measure(_ name: String, _ cluster: TestCluster, more: Double, _ event: () throws -> Void) throws {
            let begin = Instant.now()
            let probes = try probes(cluster)
            func sum() -> Int { probes.reduce(0) { $0 + $1.admitted } }
            #expect(eventually(within: .seconds(60)) { sum() >= 600 ? true : nil } == true)
            try event()
            let before = sum()
            #expect(eventually(within: .seconds(60)) { sum() >= before + 600 ? true : nil } == true)
            let counts = probes.map { $0.stop() }
            let seconds = (Instant.now() - begin).seconds
            let admitted = Double(counts.reduce(0) { $0 + $1.admitted })
            let limit = Self.burst + seconds * Self.perSecond
            print(
                "rate limit, \(name): \(admitted) of \(limit) in \(seconds) s, \(100 * admitted / limit) %, by client: \(counts)"
            )
            // Where threads wait for a processor, counts are told a little late.
            #expect(admitted <= limit + (more + 0.1) * Self.perSecond + 1, "\(counts)\n\(cluster.logs())")
            // Of a second in which nobody could ask, everything comes as a burst.
            #expect(admitted >= limit * 0.97, "\(counts)\n\(cluster.logs())")
            #expect(counts.allSatisfy { $0.refused > 0 }, "\(counts)")
        }

        @Test func allNodesTogetherLetThroughWhatTheLimitSays() throws {
            let cluster = try cluster()
            try measure("all alive", cluster, more: 0) {}
            let shown = try cluster.run(["limits"])
            #expect(shown.status == 0 && shown.output.contains("X-Tenant: a"), "\(shown.output)")
        }

        @Test func aKilledLeaderTakesNoCountAlong() throws {
            let cluster = try cluster()
            let leader = try cluster.leader()
            try measure("leader killed", cluster, more: 0.1) {
                cluster.kill(leader)
                let next = eventually { cluster.status()?.leader.flatMap { $0 == leader ? nil : $0 } }
                #expect(next != nil)
            }
        }

        @Test func aPlannedMoveTakesNoCountAlong() throws {
            let cluster = try cluster()
            let next = try cluster.leader() % 3 + 1
            try measure("leader moved", cluster, more: 0) {
                let moved = try cluster.runUntilTaken(["leader", "transfer", "--to", "gw\(next)"])
                #expect(moved.status == 0, "\(moved.output)")
            }
        }
    }
}
