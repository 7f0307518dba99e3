import Glibc
import Posix
import Synchronization
import Testing
import Waiting

/// Asks again and again, and notes what a rate limit lets through.
private final class LimitProbe: Sendable {
    struct Counts {
        var admitted = 0
        var refused = 0
        /// When the first admitted request was answered, and the last refused one sent.
        var firstAdmitted = Instant.distantFuture
        var lastRefused = Instant.zero
    }

    private let counts = Mutex(Counts())
    private let isStopping = Atomic(false)
    private let thread = Mutex<Posix.Thread?>(nil)

    init(_ address: SocketAddress) throws {
        let thread = try Posix.Thread(name: "limited") { [self] in
            while goesOn() { try? ask(address) }
        }
        self.thread.withLock { $0 = thread }
    }

    /// After a pause: several times the limit is enough, and leaves processors to the nodes.
    private func goesOn() -> Bool {
        _ = poll(nil, 0, 2)
        return !isStopping.load(ordering: .relaxed)
    }

    private func ask(_ address: SocketAddress) throws {
        var client = try BlockingClient(address)
        while goesOn() {
            let sent = Instant.now()
            let status = try client.request("GET", "/limited", fields: ["X-Tenant": "a"]).status
            counts.withLock { counts in
                if status == 200 {
                    counts.admitted += 1
                    counts.firstAdmitted = min(counts.firstAdmitted, .now())
                } else if status == 429 {
                    counts.refused += 1
                    counts.lastRefused = sent
                }
            }
        }
    }

    var present: Counts { counts.withLock { $0 } }

    func stop() -> Counts {
        isStopping.store(true, ordering: .relaxed)
        thread.withLock { $0.take() }?.join()
        return present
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
                    routes: [{ path: "/limited", respond: { status: 200 }, rateLimits: ["tenant"] },
                    """)
            try cluster.putInForce(file)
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
            defer { for probe in probes { _ = probe.stop() } }
            func sum() -> Int { probes.reduce(0) { $0 + $1.present.admitted } }
            func wait(until condition: () -> Bool) {
                #expect(
                    eventually(within: .seconds(60)) { condition() ? true : nil } == true, "\(probes.map(\.present))")
            }
            wait { sum() >= 600 && probes.allSatisfy { $0.present.refused > 0 } }
            try event()
            let before = sum()
            wait { sum() >= before + 600 }
            let counts = probes.map { $0.stop() }
            let admitted = Double(sum())
            let most = Self.burst + (Instant.now() - begin).seconds * Self.perSecond
            let usedUp = counts.map(\.lastRefused).max()! - counts.map(\.firstAdmitted).min()!
            let least = Self.burst + usedUp.seconds * Self.perSecond
            print("rate limit, \(name): \(admitted) admitted, of \(least) to \(most)")
            // Where threads wait for a processor, counts are told a little late.
            #expect(admitted <= most + (more + 0.1) * Self.perSecond + 1, "\(counts)\n\(cluster.logs())")
            #expect(admitted >= least * 0.97, "\(counts)\n\(cluster.logs())")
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
