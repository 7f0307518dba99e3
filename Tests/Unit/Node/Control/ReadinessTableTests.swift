import Admin
import Configuration
import Control
import Model
import Node
import Posix
import Raft
import State
import Testing
import VirtualIP

private let (gw1, gw2, gw3) = (NodeID(1), NodeID(2), NodeID(3))

@Suite struct ReadinessTableTests {
    private let node: TestNode

    init() throws {
        node = try TestNode()
        node.peers = [gw2: NodeVitals(pid: 2), gw3: NodeVitals(pid: 3)]
    }

    private var table: ReadinessTable {
        ReadinessTable(of: node.view, UpstreamReachability([:]), node.configuration, node.dataPlane, at: .zero)
    }

    @Test func refusesALeaderThatServesWorse() {
        #expect(table.refusalReason(toLeader: gw2, after: gw1) == nil)
        node.peers[gw2]?.impairments.set(NodeImpairment(.closedPort))
        #expect(
            table.refusalReason(toLeader: gw2, after: gw1)?.hasPrefix("gw2 cannot serve clients as well as gw1")
                == true)
        #expect(table.refusalReason(toLeader: gw1, after: gw2) == nil)
    }

    @Test func ignoresEarlierFailuresToClaimAnAddress() {
        node.peers[gw2]?.impairments.set(NodeImpairment(.failedClaim))
        #expect(table.refusalReason(toLeader: gw2, after: gw1) == nil)
    }

    @Test func refusesATransferToAnyNodeOnlyIfAllOthersAreIneligible() {
        node.peers[gw2]?.isWitness = true
        #expect(table.refusalReason(toLeader: gw2, after: gw1)?.hasPrefix("gw2 is a witness") == true)
        #expect(table.refusalReason(toLeader: nil, after: gw1) == nil)
        node.peers[gw3]?.isWitness = true
        #expect(table.refusalReason(toLeader: nil, after: gw1) != nil)
    }

    @Test func refusesALeaderThatWasRolledBack() {
        let problem = ClusterProblem(RollbackAdvice.subject, .degraded, summary: "older", effect: "none", since: .now())
        node.peers[gw2]?.problems.record(problem)
        #expect(table.refusalReason(toLeader: gw2, after: gw1)?.hasPrefix("gw2 was rolled back") == true)
        #expect(table.refusalReason(toLeader: nil, after: gw2)?.hasPrefix("gw2 was rolled back") == true)
        node.peers[gw3]?.problems.record(problem)
        #expect(table.candidates == [gw1, gw2], "gw2 leads already, and stays")
    }

    @Test func candidatesAreReachableAndNotDrained() throws {
        #expect(table.candidates == [gw1, gw2, gw3])
        node.peers[gw3] = nil
        try node.apply(.member(.drain(gw2)))
        #expect(table.candidates == [gw1])
    }

    /// The impairment passes through the wire format, as it would between nodes.
    private func impair(_ nodes: NodeID..., with impairment: NodeImpairment) throws {
        for id in nodes {
            if id == gw1 { node.dataPlane.vitals.update { $0.impairments.set(impairment) } }
            node.peers[id]?.impairments.set(impairment)
            node.peers[id] = try node.peers[id].map { try NodeVitals(decoding: $0.encoded()) }
        }
    }

    /// The leader is gw2.
    private func status() throws -> StatusDocument {
        let source = GatewayConfiguration.source(extra: #"virtualAddresses: ["192.0.2.10", "192.0.2.11"]"#)
        let directory = MemberDirectory(
            node: node.configuration, state: node.state, membership: node.raft.membership,
            committed: node.raft.membership)
        return ClusterStatusInputs(
            cluster: "demo", now: .zero, node: gw1, directory: directory, leader: gw2, hasQuorum: true, isStale: false,
            localReport: try #require(node.lastReports[gw2]).report,
            localVitals: node.dataPlane.vitals.current,
            lastReports: node.lastReports, connected: [gw2, gw3], state: node.state,
            configuration: try GatewayConfiguration(source: source), localBackends: [:]
        ).document()
    }

    private func decision(of holder: NodeID) -> NodeFitnessEvaluator.Decision {
        var evaluator = NodeFitnessEvaluator()
        let later = Instant.zero + NodeFitnessEvaluator.gracePeriod
        for now in [.zero, later] {
            evaluator.evaluate(table.nodes, candidates: table.candidates, leader: holder, at: now)
        }
        return evaluator.decision(for: holder, at: later)
    }

    private static var impairments: [NodeImpairment] {
        var ofNewerVersion = NodeImpairment(.missingFileRoot)
        (ofNewerVersion.name, ofNewerVersion.summary) = ("unknown", "has a new condition")
        return NodeCondition.allCases.map { NodeImpairment($0) } + [ofNewerVersion]
    }

    @Test(arguments: impairments) func statusAndHandoverAgree(_ impairment: NodeImpairment) throws {
        let prevents = impairment.rule.prevents
        try impair(gw1, with: impairment)
        #expect(try status().failover?.toleratedFailures == (prevents.affectsVotes ? 0 : 1))
        try impair(gw3, with: impairment)
        let failover = try #require(try status().failover)
        #expect((failover.toleratedFailures == 0) == (prevents.affectsClients || prevents.affectsVotes))
        #expect(decision(of: gw1) == (impairment.rule.rank == nil ? .stay : .handOver(to: gw2)))
        #expect(table.candidates.contains(gw1) == (prevents != .votes))
        #expect(failover.toleratedFailures == 1 || failover.summary == "gw1 \(impairment.summary)")
        try impair(gw2, with: impairment)
        #expect(decision(of: gw2) == .stay)
    }

    @Test func aNodeWithASlowDiskTakesOverOnlyIfNoOtherCan() throws {
        try impair(gw3, with: NodeImpairment(.closedPort))
        try impair(gw1, with: NodeImpairment(.slowDisk))
        #expect(decision(of: gw3) == .handOver(to: gw2))
        try impair(gw2, with: NodeImpairment(.slowDisk))
        #expect(decision(of: gw3) == .handOver(to: gw1))
    }

    @Test func aDivergedNodeIsNoSpareVoter() throws {
        #expect(try status().failover?.toleratedFailures == 1)
        try impair(gw3, with: NodeImpairment(.divergedLog))
        let failover = try #require(try status().failover)
        #expect(failover.toleratedFailures == 0 && failover.summary == "gw3 has other data than the leader")
    }

    @Test func aRolledBackNodeIsNoSpareVoter() throws {
        let verdict = ClusterProblem(RollbackAdvice.subject, .degraded, summary: "older", effect: "none", since: .now())
        node.peers[gw3]?.problems.replace(RollbackAdvice.subject, with: [verdict])
        let failover = try #require(try status().failover)
        #expect(failover.toleratedFailures == 0 && failover.summary == "gw3 was rolled back to an older copy")
    }

    @Test func aSiteThatFailsEverywhereLeavesTheFailoverIntact() throws {
        try impair(gw1, gw2, gw3, with: NodeImpairment(.missingFileRoot, subject: "files /srv/a"))
        #expect(try status().failover?.toleratedFailures == 1)
        try impair(gw1, gw3, with: NodeImpairment(.missingFileRoot, subject: "files /srv/b"))
        #expect(try status().failover?.toleratedFailures == 0)
    }

    @Test func aDrainedNodeIsNoSuccessorBesideAnImpairedOne() throws {
        try node.apply(.member(.drain(gw3)))
        #expect(try status().failover?.toleratedFailures == 1)
        try impair(gw1, with: NodeImpairment(.blockedPort))
        #expect(try status().failover?.toleratedFailures == 0)
    }

    @Test func readinessDiffersByAddress() throws {
        try impair(gw3, with: NodeImpairment(.unusableInterface, addresses: [IPAddress("192.0.2.11")!]))
        let entries = try status().readiness
        #expect(entries.map(\.ready) == [true, true, true, false])
        #expect(entries.map(\.addresses) == [nil, nil, ["192.0.2.10"], ["192.0.2.11"]])
    }

    @Test func differingFilesWarnAfterAMinuteAndMoveNothing() throws {
        node.peers[gw2]?.fileDigests = FileDigests([("/etc/a.crl", [[1]]), ("/etc/b.pem", [[3]])])
        node.peers[gw3]?.fileDigests = FileDigests([("/etc/a.crl", [[2]]), ("/etc/b.pem", [[3]])])
        let files = try #require(try status().differingFiles)
        var timer = FileDifferenceTimer()
        let warnings = [0, 59, 60].map { (second: UInt64) in
            timer.problems(with: files, clientTrust: [], at: .zero + .seconds(second)).map(\.summary)
        }
        #expect(warnings == [[], [], ["/etc/a.crl differs between gw2 and gw3"]])
        let severities = [[], ["/etc/a.crl"]].flatMap { (trust: Set<String>) in
            timer.problems(with: files, clientTrust: trust, at: .zero + .seconds(61)).map(\.severity)
        }
        #expect(severities == [.warning, .degraded])
        #expect(decision(of: gw2) == .stay)
    }

    @Test(arguments: [("redirectTo: 'tls'", ["a.b.shop.test", "blog.test"]), ("", [])])
    func onlyHostsWithoutPlainHTTPNeedACertificate(plain: String, expected: [String]) throws {
        let configuration = try GatewayConfiguration(
            source: """
                { listeners: [{ name: 'web', port: 80, \(plain) }, { name: 'tls', port: 443, tls: { certificateDirectory: '/etc/a' } }],
                  routes: [{ host: ['shop.test', 'a.shop.test', 'a.b.shop.test', 'blog.test'], respond: { status: 200 } }] }
                """)
        #expect(
            configuration.hostsWithoutCertificate(certifiedNames: ["tls": ["Shop.test", "*.shop.test"]]) == expected)
    }

    @Test func aStartedNodeIsUnprovenUntilItsPortsRespond() {
        func pass(_ id: NodeID) -> ClientPortProbes.Result {
            .init(node: id, service: SocketAddress("192.0.2.10:80")!, streak: ProbeStreak(hasPassed: true, after: nil))
        }
        node.peers[gw3]?.portProbes.rounds = 0
        #expect(table.unproven == [gw3])
        node.peers[gw3]?.portProbes.rounds = 1
        #expect(table.unproven == [], "the firewalls admit only clients")
        node.peers[gw3]?.portProbes.results = [pass(gw2)]
        #expect(table.unproven == [gw3])
        node.peers[gw2]?.portProbes.results = [pass(gw3)]
        #expect(table.unproven == [])
    }

    @Test func aNodeWithoutAWorkingRouteGetsNoAddressFromOneWithABlockedPort() throws {
        try impair(gw2, with: NodeImpairment(.blockedPort))
        try impair(gw1, gw3, with: NodeImpairment(.allRoutesFail))
        #expect(decision(of: gw2) == .stay)
    }
}
