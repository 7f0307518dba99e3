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

    private let counts = Lock(Counts())
    private let isStopping = Atomic(false)
    private let thread = Lock<Posix.Thread?>(nil)

    init(_ address: SocketAddress) throws {
        let thread = try Posix.Thread(name: "limited") { [self] in
            while sleepAndCheckRunning() { try? sendRequests(address) }
        }
        self.thread.withLock { $0 = thread }
    }

    /// Sleeps for 2 ms, then returns false if the probe is stopping. That rate is still several times the limit, and
    /// leaves CPU time for the nodes.
    private func sleepAndCheckRunning() -> Bool {
        _ = poll(nil, 0, 2)
        return !isStopping.load(ordering: .relaxed)
    }

    private func sendRequests(_ address: SocketAddress) throws {
        var client = try BlockingClient(address)
        while sleepAndCheckRunning() {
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

    var currentCounts: Counts { counts.withLock { $0 } }

    func stop() -> Counts {
        isStopping.store(true, ordering: .relaxed)
        thread.withLock { $0.take() }?.join()
        return currentCounts
    }
}

extension ClusterTests {
    /// Tests that a rate limit has one count for the whole cluster, whichever nodes the clients use.
    @Suite struct RateLimitTests {
        private static let (perSecond, burst) = (200.0, 200.0)

        private func makeCluster() throws -> TestCluster {
            let cluster = try TestCluster()
            let file = cluster.gatewayFile().replacing(
                "routes: [",
                with: """
                    rateLimits: [{ name: "tenant", requests: 200, per: "1s", by: "header:X-Tenant" }],
                    routes: [{ path: "/limited", respond: { status: 200 }, rateLimits: ["tenant"] },
                    """)
            try cluster.applyAndWait(file)
            return cluster
        }

        /// Starts two probes on the virtual address and one on each node's own address.
        private func startProbes(_ cluster: TestCluster) throws -> [RateLimitProbe] {
            try [cluster.virtualAddress, cluster.virtualAddress].map(RateLimitProbe.init)
                + cluster.nodes.map { try RateLimitProbe($0.proxy) }
        }

        /// Runs `event` under load, and compares the number of admitted requests with the limit.
        ///
        /// - Parameter slackSeconds: How many seconds' worth of requests may be admitted a second time.
        private func measure(_ name: String, _ cluster: TestCluster, slackSeconds: Double, _ event: () throws -> Void)
            throws
        {
            let start = Instant.now()
            let probes = try startProbes(cluster)
            defer { for probe in probes { _ = probe.stop() } }
            func totalAdmitted() -> Int { probes.reduce(0) { $0 + $1.currentCounts.admitted } }
            func wait(until condition: () -> Bool) {
                #expect(
                    eventually(within: .seconds(60)) { condition() ? true : nil } == true,
                    "\(probes.map(\.currentCounts))")
            }
            wait { totalAdmitted() >= 600 && probes.allSatisfy { $0.currentCounts.refused > 0 } }
            try event()
            let before = totalAdmitted()
            wait { totalAdmitted() >= before + 600 }
            let counts = probes.map { $0.stop() }
            let admitted = Double(totalAdmitted())
            let upperBound = Self.burst + (Instant.now() - start).seconds * Self.perSecond
            let saturatedTime = counts.map(\.lastRefused).max()! - counts.map(\.firstAdmitted).min()!
            let lowerBound = Self.burst + saturatedTime.seconds * Self.perSecond
            print("rate limit, \(name): \(admitted) admitted, of \(lowerBound) to \(upperBound)")
            // When threads wait for a CPU, nodes exchange their counts slightly late.
            #expect(admitted <= upperBound + (slackSeconds + 0.1) * Self.perSecond + 1, "\(counts)\n\(cluster.logs())")
            #expect(admitted >= lowerBound * 0.97, "\(counts)\n\(cluster.logs())")
        }

        @Test func limitAppliesAcrossAllNodes() throws {
            let cluster = try makeCluster()
            try measure("all alive", cluster, slackSeconds: 0) {}
            let result = try cluster.run(["limits"])
            #expect(result.status == 0 && result.output.contains("X-Tenant: a"), "\(result.output)")
        }

        @Test func countsSurviveLeaderKill() throws {
            let cluster = try makeCluster()
            let leader = try cluster.leader()
            try measure("leader killed", cluster, slackSeconds: 0.1) {
                cluster.kill(leader)
                let next = eventually { cluster.status()?.leader.flatMap { $0 == leader ? nil : $0 } }
                #expect(next != nil)
            }
        }

        @Test func countsSurviveLeadershipTransfer() throws {
            let cluster = try makeCluster()
            let next = try cluster.leader() % 3 + 1
            try measure("leader moved", cluster, slackSeconds: 0) {
                let moved = try cluster.runWithRetries(["leader", "transfer", "--to", "gw\(next)"])
                #expect(moved.status == 0, "\(moved.output)")
            }
        }
    }
}
