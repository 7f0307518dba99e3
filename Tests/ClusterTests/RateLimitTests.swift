import Glibc
import Posix
import Synchronization
import Testing
import Waiting

/// A client that sends requests in a loop and counts how many the rate limit admits and refuses.
private final class RateLimitProbe: Sendable {
    struct Counts {
        var admitted = 0
        var refused = 0
        /// The time of the first admitted request's response. `lastRefused` is the time at which the last refused
        /// request was sent.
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

    /// Sleeps for 2 ms, then returns false if the probe is stopping. That rate is still several times the limit, and
    /// leaves CPU time for the nodes.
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
    /// Tests that a rate limit has one count for the whole cluster, whichever nodes the clients use.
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

        /// Starts two probes on the virtual address and one on each node's own address.
        private func probes(_ cluster: TestCluster) throws -> [RateLimitProbe] {
            try [cluster.virtualAddress, cluster.virtualAddress].map(RateLimitProbe.init)
                + cluster.nodes.map { try RateLimitProbe($0.proxy) }
        }

        /// Runs `event` under load, and compares the number of admitted requests with the limit.
        ///
        /// - Parameter slackSeconds: How many seconds' worth of requests may be admitted a second time.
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
            // When threads wait for a CPU, nodes exchange their counts slightly late.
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
