import HTTP
import Posix
import Simulation

/// Takes exchanges through the orders of their events, above all those around a response that overtakes the upload.
package struct UploadScenario {
    private static let connectionsPerSeed: Int = 200
    private static let movesPerConnection: Int = 60

    private var report: ScenarioReport = ScenarioReport()
    /// The requests and moves so far. They are formatted only after a violation, which takes longer than the walk.
    private var trace: [Any] = []

    /// Walks at random through connections with any kind of request, including retries, tunnels and drains.
    package static func run(seed: UInt64) -> ScenarioReport {
        var (scenario, random) = (UploadScenario(), RandomSource(seed: seed))
        for _ in 0..<connectionsPerSeed where scenario.report.violation == nil { scenario.walk(&random) }
        return scenario.report
    }

    /// Tries every order of up to `depth` moves after an upload has got its backend, for each pair of protocols.
    package static func explore(depth: Int) -> ScenarioReport {
        var scenario: UploadScenario = UploadScenario()
        let heads: [ResponseTraits] = [
            ResponseTraits(202, .chunked), ResponseTraits(202, .length(9), isPersistent: false),
            ResponseTraits(413, .length(9)),
        ]
        for version in [HTTPVersion.http11, .http2] {
            for wire in [Peers.Wire.http1, .http2] {
                for bufferedParts in [0, 2] {
                    var request: RequestTraits = RequestTraits()
                    (request.method, request.version, request.framing) = (.post, version, .chunked)
                    var worker: SimulatedWorker = SimulatedWorker(Peers(request, to: wire))
                    scenario.trace = [request, wire, "\(bufferedParts) buffered parts"]
                    for _ in 0..<bufferedParts { worker.apply(.readBodyPart) }
                    worker.apply(.event(.connected))
                    scenario.explore(from: worker, heads, depth: depth)
                }
            }
        }
        return scenario.report
    }

    private mutating func explore(from worker: SimulatedWorker, _ heads: [ResponseTraits], depth: Int) {
        guard worker.next == nil else { return }
        guard depth > 0 else { return count("beyond the depth") }
        for move in worker.transferMoves(heads: heads) + worker.interruptions where report.violation == nil {
            var (next, rules) = (worker, ExchangeRules())
            step(move, &next, &rules)
            explore(from: next, heads, depth: depth - 1)
            trace.removeLast()
        }
    }

    private mutating func walk(_ random: inout RandomSource) {
        trace = []
        var (worker, rules) = (startRequest(after: nil, &random), ExchangeRules())
        // Most other moves end an exchange, so some walks must have few of them to get far.
        let odds: UInt32 = random.choose([3, 10, 30])
        for _ in 0..<Self.movesPerConnection where report.violation == nil {
            if let next = worker.next {
                guard next == .keepAlive else { return }
                (worker, rules) = (startRequest(after: worker, &random), ExchangeRules())
            }
            var moves: [Move] = worker.transferMoves(heads: [.random(&random)])
            if moves.isEmpty || random.below(odds) == 0 {
                moves = worker.interruptions + worker.otherMoves(random.choose(RequestDeliveryProgress.allCases))
            }
            step(random.choose(moves), &worker, &rules)
        }
    }

    private mutating func startRequest(after previous: SimulatedWorker?, _ random: inout RandomSource)
        -> SimulatedWorker
    {
        let request: RequestTraits? = random.below(12) == 0 ? nil : .random(&random)
        let peers: Peers = Peers(request, to: random.choose([.http1, .http1, .http2, .http2, .call]))
        trace += [request as Any, peers.wire]
        return SimulatedWorker(peers, after: previous)
    }

    private mutating func step(_ move: Move, _ worker: inout SimulatedWorker, _ rules: inout ExchangeRules) {
        let old: SimulatedWorker = worker
        worker.apply(move)
        trace.append(move)
        if let violation = rules.violation(by: move, from: old, to: worker) {
            (report.violation, report.transcript) = (violation, trace.map { "\($0)" })
        }
        if worker.actions.contains(.retry) { count("retried") }
        if worker.actions.contains(.startTunnel) { count("tunnel") }
        if worker.actions.contains(.resumeResponse) { count("challenge resumed") }
        guard worker.next != nil, old.peers.isResponseComplete else { return }
        if worker.exchange.upload == .cut { count("cut") }
        if worker.peers.hasDroppedPart, worker.next == .keepAlive { count("discarded") }
        if !worker.peers.backendLacksBody { count(worker.peers.hasClientClosed ? "outlived its client" : "finished") }
    }

    private mutating func count(_ name: String) { report.counts[name, default: 0] += 1 }
}

extension RequestTraits {
    fileprivate static func random(_ random: inout RandomSource) -> RequestTraits {
        var traits: RequestTraits = RequestTraits()
        traits.method = random.choose(HTTPMethod.allCases)
        traits.framing = random.choose([.none, .none, .length(0), .length(9), .length(9), .chunked, .chunked])
        traits.version = random.choose([.http10, .http11, .http11, .http11, .http2, .http2])
        traits.isPersistent = random.below(5) != 0
        traits.expectsContinue = traits.version != .http10 && random.below(4) == 0
        traits.wantsUpgrade = traits.version == .http11 && random.below(3) == 0
        return traits
    }
}

extension ResponseTraits {
    fileprivate init(_ status: UInt16, _ framing: BodyFraming, isPersistent: Bool = true) {
        self.init()
        self.status = status
        self.framing = isInterim ? .none : framing
        self.isPersistent = isPersistent
    }

    fileprivate static func random(_ random: inout RandomSource) -> ResponseTraits {
        ResponseTraits(
            random.choose([100, 101, 103, 200, 200, 202, 202, 204, 304, 413, 500]),
            random.choose([.none, .length(0), .length(9), .chunked, .untilClose]), isPersistent: random.below(4) != 0)
    }
}
