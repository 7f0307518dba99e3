import Model
import Posix
import Proxy
import Raft
import Testing

/// Tests which node fetches an issuer's JWKS, and when.
@Suite struct JWKSCoordinatorTests {
    private static let url = "https://id.test/keys"
    private static let source = JWKSCoordinator.Source.url(url)
    private static let start = Instant(nanoseconds: 1 << 40)

    private static func request(_ number: UInt64) -> SuspendedRequestHandle {
        SuspendedRequestHandle(worker: 0, request: RequestSlot(0), suspensionID: number)
    }

    @Test func onlyFetchStartedAfterRequestCountsAsLatest() {
        func describe(_ outcomes: [(JWKSWaiter, JWKSFetchOutcome)]) -> [String] {
            outcomes.map { waiter, outcome in
                if case .request(let entry) = waiter { "\(entry.suspensionID) \(outcome)" } else { "" }
            }
        }
        var schedule = JWKSFetchSchedule()
        #expect(!schedule.start(at: Self.start) && schedule.deadline == .distantFuture)
        schedule.requestFetch(.request(Self.request(1)))
        #expect(schedule.start(at: Self.start) == true)
        schedule.requestFetch(.request(Self.request(2)))
        #expect(schedule.start(at: Self.start + .seconds(9)) == false, "one at a time")
        #expect(describe(schedule.finish(.latest)) == ["1 latest", "2 earlier"])
        schedule.requestFetch(.request(Self.request(3)))
        #expect(!schedule.start(at: Self.start + .milliseconds(999)) && schedule.deadline == Self.start + .seconds(1))
        #expect(schedule.start(at: Self.start + .seconds(1)) == true)
        schedule.requestFetch(.request(Self.request(4)))
        #expect(describe(schedule.finish(.failed)) == ["3 failed", "4 failed"])
        #expect(schedule.waiterCount == 0 && schedule.isIdle)
    }

    /// A simulation of three nodes with a slow issuer and leader changes.
    private struct SimulatedCluster {
        static let fetchInterval = JWKSFetchSchedule.minInterval

        var coordinators = (0..<3).map { _ in JWKSCoordinator(.fetcher(from: start + fetchInterval)) }
        var inFlight: [(at: Instant, message: JWKSMessage, from: Int, to: Int)] = []
        var pendingFetches: [(end: Instant, node: Int)] = []
        var fetchTimes: [Instant] = []
        /// The time at which each request that is still suspended started to wait.
        var waiting: [SuspendedRequestHandle: Instant] = [:]
        var longestWait = Nanoseconds.zero
        var verdicts: [CredentialVerdict: Int] = [:]
        var now = start
        var random: RandomSource
        private var requestCount: UInt64 = 0

        init(seed: UInt64) {
            random = RandomSource(seed: seed)
            for node in 0..<3 { _ = coordinators[node].setSources([source]) }
        }

        mutating func setLeader(_ leader: Int) {
            for node in 0..<3 {
                coordinators[node].setRole(
                    node == leader ? .fetcher(from: now + Self.fetchInterval) : .follower(of: NodeID(UInt64(leader))))
            }
        }

        mutating func submitRequest(_ node: Int) {
            requestCount += 1
            let request = SuspendedRequestHandle(worker: node, request: RequestSlot(0), suspensionID: requestCount)
            waiting[request] = now
            coordinators[node].requestKeys(source, for: request)
        }

        mutating func run(_ span: Nanoseconds, requests: Bool) {
            let end = now + span
            while now < end {
                now = now + .milliseconds(1)
                if requests, random.below(20) == 0 { submitRequest(Int(random.below(3))) }
                for envelope in inFlight where envelope.at <= now {
                    coordinators[envelope.to].handle(envelope.message, from: NodeID(UInt64(envelope.from)), at: now)
                }
                inFlight.removeAll { $0.at <= now }
                for entry in pendingFetches where entry.end <= now {
                    coordinators[entry.node].handleFetchResult(source, succeeded: true, keys, at: now)
                }
                pendingFetches.removeAll { $0.end <= now }
                for node in 0..<3 { for output in coordinators[node].advance(at: now) { perform(output, node) } }
            }
        }

        private mutating func perform(_ output: JWKSCoordinator.Output, _ node: Int) {
            switch output {
            case .fetch:
                fetchTimes.append(now)
                pendingFetches.append((now + .milliseconds(UInt64(5 + random.below(300))), node))
            case .store: break
            case .send(let message, let other):
                inFlight.append((now + .milliseconds(UInt64(1 + random.below(3))), message, node, Int(other.number)))
            case .resume(let request, let verdict):
                verdicts[verdict, default: 0] += 1
                longestWait = max(longestWait, now - waiting.removeValue(forKey: request)!)
            }
        }
    }

    private static let keys = ReplicatedJWTIssuerKeys.Entry(JWKS([]), at: WallTime(millisecondsSince1970: 0))

    @Test(arguments: 0..<UInt64(isOptimizedBuild ? 20 : 2))
    func clusterFetchesAtMostOncePerSecond(seed: UInt64) {
        var cluster = SimulatedCluster(seed: seed)
        for round in 0..<5 {
            cluster.setLeader((Int(seed) + round) % 3)
            cluster.run(.milliseconds(UInt64(500 + cluster.random.below(3000))), requests: true)
        }
        cluster.run(.seconds(4), requests: false)
        let gaps = zip(cluster.fetchTimes, cluster.fetchTimes.dropFirst()).map { $1 - $0 }
        #expect(gaps.allSatisfy { $0 >= JWKSFetchSchedule.minInterval }, "\(gaps)")
        #expect(cluster.waiting.isEmpty && cluster.verdicts[.unverifiable] == nil)
        // A request may wait until the new leader is allowed to fetch, and then for the next fetch interval.
        #expect(cluster.longestWait <= .milliseconds(7000), "\(cluster.longestWait)")
    }

    @Test func replicatedKeysAvoidFetch() {
        var coordinator = JWKSCoordinator(.fetcher(from: Self.start + .seconds(1)))
        #expect(coordinator.setSources([Self.source]) == [Self.source])
        coordinator.requestKeys(Self.source, for: Self.request(1))
        #expect(coordinator.advance(at: Self.start).isEmpty, "another node may just have asked")
        coordinator.recordReplicatedKeys(Self.source, fetchedAt: Self.start)
        #expect(coordinator.advance(at: Self.start) == [.resume(Self.request(1), .unknown)])
        #expect(coordinator.advance(at: Self.start + .seconds(500)).isEmpty)
        #expect(
            coordinator.advance(at: Self.start + .seconds(600)) == [.fetch(Self.source)], "from time to time it looks")
    }

    @Test func reloadsKeyFilesPeriodically() {
        let file = JWKSCoordinator.Source.file("/keys.json")
        var coordinator = JWKSCoordinator(.follower(of: NodeID(2)))
        _ = coordinator.setSources([file])
        #expect(coordinator.advance(at: Self.start) == [.fetch(file)])
        coordinator.handleFetchResult(file, succeeded: true, nil, at: Self.start)
        #expect(coordinator.nextDeadline == Self.start + .seconds(10))
        #expect(coordinator.advance(at: Self.start + .seconds(10)) == [.fetch(file)])
    }

    @Test func removingIssuerResumesWaiters() {
        var coordinator = JWKSCoordinator()
        _ = coordinator.setSources([Self.source])
        coordinator.requestKeys(Self.source, for: Self.request(1))
        #expect(coordinator.advance(at: Self.start) == [.fetch(Self.source)])
        _ = coordinator.setSources([])
        #expect(coordinator.advance(at: Self.start) == [.resume(Self.request(1), .unverifiable)])
        coordinator.handleFetchResult(Self.source, succeeded: false, nil, at: Self.start)
        #expect(coordinator.nextDeadline == .distantFuture, "nothing is left of it")
    }

    @Test func eachNodeFetchesSymmetricKeysItself() {
        var coordinator = JWKSCoordinator(.follower(of: NodeID(2)))
        _ = coordinator.setSources([Self.source])
        coordinator.requestKeys(Self.source, for: Self.request(1))
        #expect(coordinator.advance(at: Self.start) == [.send(.request(url: Self.url), to: NodeID(2))])
        coordinator.handle(.response(url: Self.url, nil, .secret), from: NodeID(2), at: Self.start)
        #expect(coordinator.advance(at: Self.start) == [.fetch(Self.source)])
        coordinator.handleFetchResult(Self.source, succeeded: true, nil, at: Self.start)
        #expect(coordinator.advance(at: Self.start) == [.resume(Self.request(1), .invalid)])
    }
}
