import Gateway
import Posix
import Raft
import Testing

/// Tests which node fetches an issuer's JWKS, and when.
@Suite struct JWKSCoordinatorTests {
    private static let url = "https://id.test/keys"
    private static let source = JWKSCoordinator.Source.url(url)
    private static let begin = Instant(nanoseconds: 1 << 40)

    private static func request(_ number: UInt64) -> SuspendedRequest {
        SuspendedRequest(worker: 0, request: RequestSlot(0), number: number)
    }

    @Test func requestsWaitForKeysThatAreReadAfterThem() {
        func told(_ ends: [(JWKSWaiter, JWKSFetchOutcome)]) -> [String] {
            ends.map { waiter, outcome in if case .request(let one) = waiter { "\(one.number) \(outcome)" } else { "" }
            }
        }
        var fetches = JWKSFetchSchedule()
        #expect(!fetches.begin(at: Self.begin) && fetches.deadline == .distantFuture)
        fetches.want(.request(Self.request(1)))
        #expect(fetches.begin(at: Self.begin) == true)
        fetches.want(.request(Self.request(2)))
        #expect(fetches.begin(at: Self.begin + .seconds(9)) == false, "one at a time")
        #expect(told(fetches.end(.latest)) == ["1 latest", "2 earlier"])
        fetches.want(.request(Self.request(3)))
        #expect(!fetches.begin(at: Self.begin + .milliseconds(999)) && fetches.deadline == Self.begin + .seconds(1))
        #expect(fetches.begin(at: Self.begin + .seconds(1)) == true)
        fetches.want(.request(Self.request(4)))
        #expect(told(fetches.end(.failed)) == ["3 failed", "4 failed"])
        #expect(fetches.waiting == 0 && fetches.isAtRest)
    }

    /// A simulation of three nodes with a slow issuer and leader changes.
    private struct SimulatedCluster {
        static let pause = JWKSFetchSchedule.pause

        var agents = (0..<3).map { _ in JWKSCoordinator(.reader(from: begin + pause)) }
        var letters: [(at: Instant, note: JWKSMessage, from: Int, to: Int)] = []
        var reading: [(end: Instant, node: Int)] = []
        var reads: [Instant] = []
        /// The time at which each request that is still suspended started to wait.
        var waiting: [SuspendedRequest: Instant] = [:]
        var longest = Nanoseconds.zero
        var verdicts: [CredentialVerdict: Int] = [:]
        var now = begin
        var random: RandomSource
        private var asked: UInt64 = 0

        init(seed: UInt64) {
            random = RandomSource(seed: seed)
            for node in 0..<3 { _ = agents[node].serve([source]) }
        }

        mutating func lead(_ leader: Int) {
            for node in 0..<3 {
                agents[node].follow(
                    node == leader ? .reader(from: now + Self.pause) : .follower(of: NodeID(UInt64(leader))))
            }
        }

        mutating func ask(_ node: Int) {
            asked += 1
            let request = SuspendedRequest(worker: node, request: RequestSlot(0), number: asked)
            waiting[request] = now
            agents[node].want(source, for: request)
        }

        mutating func run(_ span: Nanoseconds, requests: Bool) {
            let end = now + span
            while now < end {
                now = now + .milliseconds(1)
                if requests, random.below(20) == 0 { ask(Int(random.below(3))) }
                for letter in letters where letter.at <= now {
                    agents[letter.to].received(letter.note, from: NodeID(UInt64(letter.from)), at: now)
                }
                letters.removeAll { $0.at <= now }
                for one in reading where one.end <= now {
                    agents[one.node].noteRead(source, isGood: true, keys, at: now)
                }
                reading.removeAll { $0.end <= now }
                for node in 0..<3 { for output in agents[node].turn(at: now) { carryOut(output, node) } }
            }
        }

        private mutating func carryOut(_ output: JWKSCoordinator.Output, _ node: Int) {
            switch output {
            case .read:
                reads.append(now)
                reading.append((now + .milliseconds(UInt64(5 + random.below(300))), node))
            case .take: break
            case .send(let note, let other):
                letters.append((now + .milliseconds(UInt64(1 + random.below(3))), note, node, Int(other.number)))
            case .tell(let request, let verdict):
                verdicts[verdict, default: 0] += 1
                longest = max(longest, now - waiting.removeValue(forKey: request)!)
            }
        }
    }

    private static let keys = IssuerKeys.Entry(JWKS([]), at: WallTime(millisecondsSince1970: 0))

    @Test(arguments: 0..<20 as Range<UInt64>)
    func theClusterAsksAtMostOnceASecond(seed: UInt64) {
        var cluster = SimulatedCluster(seed: seed)
        for round in 0..<5 {
            cluster.lead((Int(seed) + round) % 3)
            cluster.run(.milliseconds(UInt64(500 + cluster.random.below(3000))), requests: true)
        }
        cluster.run(.seconds(4), requests: false)
        let gaps = zip(cluster.reads, cluster.reads.dropFirst()).map { $1 - $0 }
        #expect(gaps.allSatisfy { $0 >= JWKSFetchSchedule.pause }, "\(gaps)")
        #expect(cluster.waiting.isEmpty && cluster.verdicts[.unverifiable] == nil)
        // A request may wait until the new leader is allowed to fetch, and then for the next fetch interval.
        #expect(cluster.longest <= .milliseconds(7000), "\(cluster.longest)")
    }

    @Test func keysOfTheClusterAreEnough() {
        var agent = JWKSCoordinator(.reader(from: Self.begin + .seconds(1)))
        #expect(agent.serve([Self.source]) == [Self.source])
        agent.want(Self.source, for: Self.request(1))
        #expect(agent.turn(at: Self.begin).isEmpty, "another node may just have asked")
        agent.noteAgreed(Self.source, readAt: Self.begin)
        #expect(agent.turn(at: Self.begin) == [.tell(Self.request(1), .unknown)])
        #expect(agent.turn(at: Self.begin + .seconds(500)).isEmpty)
        #expect(agent.turn(at: Self.begin + .seconds(600)) == [.read(Self.source)], "from time to time it looks")
    }

    @Test func filesAreReadAgainAlthoughNobodyMissesAKey() {
        let file = JWKSCoordinator.Source.file("/keys.json")
        var agent = JWKSCoordinator(.follower(of: NodeID(2)))
        _ = agent.serve([file])
        #expect(agent.turn(at: Self.begin) == [.read(file)])
        agent.noteRead(file, isGood: true, nil, at: Self.begin)
        #expect(agent.nextDeadline == Self.begin + .seconds(10))
        #expect(agent.turn(at: Self.begin + .seconds(10)) == [.read(file)])
    }

    @Test func nobodyWaitsForAnIssuerThatHasLeft() {
        var agent = JWKSCoordinator()
        _ = agent.serve([Self.source])
        agent.want(Self.source, for: Self.request(1))
        #expect(agent.turn(at: Self.begin) == [.read(Self.source)])
        _ = agent.serve([])
        #expect(agent.turn(at: Self.begin) == [.tell(Self.request(1), .unverifiable)])
        agent.noteRead(Self.source, isGood: false, nil, at: Self.begin)
        #expect(agent.nextDeadline == .distantFuture, "nothing is left of it")
    }

    @Test func secretsAreReadByEachNode() {
        var agent = JWKSCoordinator(.follower(of: NodeID(2)))
        _ = agent.serve([Self.source])
        agent.want(Self.source, for: Self.request(1))
        #expect(agent.turn(at: Self.begin) == [.send(.want(url: Self.url), to: NodeID(2))])
        agent.received(.answer(url: Self.url, nil, .secret), from: NodeID(2), at: Self.begin)
        #expect(agent.turn(at: Self.begin) == [.read(Self.source)])
        agent.noteRead(Self.source, isGood: true, nil, at: Self.begin)
        #expect(agent.turn(at: Self.begin) == [.tell(Self.request(1), .wrong)])
    }
}
