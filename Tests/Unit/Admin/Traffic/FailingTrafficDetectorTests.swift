import Admin
import HTTP
import Model
import Posix
import Testing

/// Feeds a detector with the requests of the route `shop` and its upstream `app`, second by second.
private struct Simulation {
    struct Client {
        var number: UInt32
        var served = 0
        var failed = 0
        var cause = RequestFailureCause.status(500)
    }

    var detector = FailingTrafficDetector()
    var setup = 0
    private(set) var second = 0
    private var served = ServedRequests()

    var upstream: FailingTraffic? { detector.failing.first { $0.subject == .upstream("app") } }

    /// Returns the number of seconds after which something was failing.
    @discardableResult
    mutating func run(_ seconds: Int, _ clients: [Client]) -> Int {
        (0..<seconds).count { _ in
            step(clients)
            return !detector.failing.isEmpty
        }
    }

    private mutating func step(_ clients: [Client]) {
        second += 1
        let now = Instant.zero + .seconds(UInt64(1000 + second))
        for client in clients where client.served > 0 {
            let fingerprint = ClientFingerprint(value: client.number)
            served.count += UInt64(client.served)
            served.lastClients = [(fingerprint, now)] + served.lastClients.filter { $0.client != fingerprint }.prefix(1)
        }
        let failures = clients.filter { $0.failed > 0 }.map {
            RequestTallies.Failure(
                route: "shop", upstream: "app", cause: $0.cause, client: .init(value: $0.number), count: $0.failed)
        }
        let (served, setup) = (served, setup)
        detector.update(
            failures, at: now, WallTime(secondsSince1970: second), served: { _ in served }, setup: { _ in setup })
    }
}

@Suite struct FailingTrafficDetectorTests {
    private typealias Client = Simulation.Client

    private static func broken() -> Simulation {
        var simulation = Simulation()
        simulation.run(10, [Client(number: 1, failed: 8, cause: .reason(.responseTimeout))])
        return simulation
    }

    @Test func reportsTheCommonestCauseAndTheStart() throws {
        var simulation = Simulation()
        simulation.run(20, [Client(number: 1, served: 50), Client(number: 2, served: 50)])
        let clients = [Client(number: 1, failed: 3, cause: .reason(.responseTimeout)), Client(number: 2, failed: 2)]
        #expect(simulation.run(5, clients) == 0)
        #expect(simulation.run(30, clients) == 30)
        let failing = try #require(simulation.upstream)
        #expect(failing.cause == .reason(.responseTimeout) && failing.nextCause == .status(500))
        #expect(failing.since == WallTime(secondsSince1970: 21) && failing.failed == failing.requests)
        let problems = FailingTraffic.problems(simulation.detector.failing) { _ in false }
        #expect(problems.map(\.subject) == ["requests to upstream app"], "the upstream accounts for its route")
        #expect(problems.first?.severity == .outage && problems.first?.command == "gwnode requests --upstream app")
        #expect(FailingTraffic.problems(simulation.detector.failing) { _ in true }.isEmpty)
    }

    @Test func ignoresAFewFailuresAndAShortBurst() {
        var few = Simulation()
        #expect(few.run(9, [Client(number: 1, failed: 1)]) + few.run(200, []) == 0)
        var burst = Simulation()
        #expect(burst.run(3, [Client(number: 1, failed: 5000)]) == 0)
        #expect(burst.run(60, [Client(number: 1, served: 9, failed: 1)]) == 0)
    }

    @Test func noticesFailuresThatArriveAtThePaceOfATimeout() {
        var simulation = Simulation()
        for _ in 0..<2 {
            simulation.run(59, [])
            simulation.run(1, [Client(number: 1, failed: 6, cause: .reason(.responseTimeout))])
        }
        #expect(simulation.run(59, []) == 59)
    }

    @Test func clientsThatLeaveCountOnlyWhileNobodyIsServed() {
        let leaving = Client(number: 1, failed: 20, cause: .reason(.clientGone))
        var (hanging, longPolls) = (Simulation(), Simulation())
        #expect(hanging.run(10, [leaving]) > 0)
        #expect(longPolls.run(60, [leaving, Client(number: 1, served: 1)]) == 0)
    }

    @Test func aRefusedConnectionIsNoClientsFault() {
        var (refused, errors) = (Simulation(), Simulation())
        refused.run(1, [Client(number: 2, served: 1)])
        errors.run(1, [Client(number: 2, served: 1)])
        #expect(refused.run(10, [Client(number: 1, failed: 5, cause: .reason(.connectFailed))]) > 0)
        #expect(errors.run(100, [Client(number: 1, failed: 5)]) == 0)
        #expect(errors.run(30, [Client(number: 1, failed: 5)]) > 0, "no other client has been served for long")
    }

    @Test func endsSoonerWithEvidenceOfARepair() {
        var (served, servedOnce, changed, silent) = (Self.broken(), Self.broken(), Self.broken(), Self.broken())
        #expect(served.run(200, [Client(number: 1, served: 8)]) == 1)
        #expect(servedOnce.run(1, [Client(number: 1, served: 1)]) + servedOnce.run(200, []) == 14)
        changed.setup = 1
        #expect(changed.run(200, []) == 1)
        #expect(silent.run(200, []) == 89)
    }

    @Test func aFlappingBackendDoesNotHideFailures() {
        var simulation = Self.broken()
        for second in 0..<30 {
            simulation.setup = second
            #expect(simulation.run(1, [Client(number: 1, failed: 8)]) == 1)
        }
    }

    /// Whatever came before, the verdict follows what most clients get, and a single client cannot turn it.
    @Test(arguments: 0..<40 as Range<UInt64>)
    func verdictFollowsTheMajorityOfClients(seed: UInt64) {
        var random = RandomSource(seed: seed)
        var simulation = Simulation()
        let count = UInt32.random(in: 2...6, using: &random)
        func clients(failingPercent: ClosedRange<Int>) -> [Client] {
            (1...count).map { number in
                let requests = Int.random(in: 10...40, using: &random)
                let failed = requests * Int.random(in: failingPercent, using: &random) / 100
                return Client(number: number, served: requests - failed, failed: failed)
            }
        }
        var wasFailing = false
        for _ in 0..<4 {
            let phase = Int.random(in: 0..<3, using: &random)
            for second in 0..<24 {
                var traffic = clients(failingPercent: phase == 0 ? 75...100 : 0...20)
                if phase == 2 { traffic.append(Client(number: 99, failed: .random(in: 1...9999, using: &random))) }
                let isFailing = simulation.run(1, traffic) == 1
                if second >= 12 || wasFailing == (phase == 0) { #expect(isFailing == (phase == 0), "phase \(phase)") }
            }
            wasFailing = phase == 0
        }
    }

    @Test func boundsProblemsAndForgetsRemovedRoutes() {
        var detector = FailingTrafficDetector()
        let failures = (0..<50).map {
            RequestTallies.Failure(route: "it's \($0)", upstream: nil, cause: .status(500), client: nil, count: 5)
        }
        func update(at second: UInt64, served: ServedRequests?) {
            detector.update(failures, at: .zero + .seconds(second), .now(), served: { _ in served }, setup: { _ in 0 })
        }
        for second in UInt64(1)...7 { update(at: second, served: ServedRequests()) }
        let problems = FailingTraffic.problems(detector.failing) { _ in false }
        #expect(problems.count == 8 && problems.last?.summary == "most requests to 43 more routes and upstreams fail")
        #expect(problems.first?.command == #"gwnode requests --route 'it'\''s 0'"#)
        update(at: 8, served: nil)
        #expect(detector.failing.isEmpty)
    }

    @Test func classifiesRequests() {
        func outcome(_ status: UInt16, _ local: LocalResponse? = nil, grpc: GRPCStatus? = nil, seconds: UInt64 = 0)
            -> RequestOutcome
        {
            RequestOutcome(status: status, local, grpcStatus: grpc, duration: .seconds(seconds), awaitedUpstream: true)
        }
        let served = [
            outcome(404), outcome(501), outcome(503, .directResponse(503)), outcome(101, .responseCutShort),
            outcome(200, .clientGone), outcome(200, grpc: .notFound),
        ]
        #expect(served.allSatisfy { $0 == .served })
        let inconclusive = [
            outcome(429, .rateLimited), outcome(0, .clientGone), outcome(503, .addressMoved),
            outcome(200, .responseCutShort, seconds: 60),
        ]
        #expect(inconclusive.allSatisfy { $0 == .inconclusive })
        #expect(outcome(500, .errorPage(500)) == .failed(.status(500)))
        #expect(outcome(200, grpc: .unavailable) == .failed(.grpc(.unavailable)))
        #expect(outcome(200, .responseCutShort) == .failed(.reason(.responseCutShort)))
        #expect(outcome(0, .clientGone, seconds: 2) == .failed(.reason(.clientGone)))
        #expect(outcome(503, .authUnavailable) == .failed(.reason(.unverifiable)))
    }
}
