import Configuration
import Control
import Model
import Posix
import Raft
import State
import Testing

private let time = WallTime(millisecondsSince1970: 0)
private let up = HealthVerdict(.up, reason: "connected")
private let down = HealthVerdict(.down, reason: "connect refused")

private func key(_ number: Int) -> BackendKey {
    BackendKey(upstream: "db", address: SocketAddress("10.0.0.\(number):5432")!)
}

/// One node, with the replicated state of a cluster of three that has the upstream `db`.
private struct Node {
    var state = ClusterState()
    var local: [BackendKey: HealthVerdict] = [:]
    var role = FailoverSelector.Role.leader
    private(set) var configuration = GatewayConfiguration(listeners: [], routes: [], upstreams: [])
    private var selector = FailoverSelector()
    private(set) var closing = TunnelClosingSchedule()
    private var cutoffs: [BackendKey: TunnelClosingSchedule.Cutoff] = [:]
    private(set) var now = Instant.zero + .seconds(1)
    private var standings = BackendStandings()

    static let failover = "algorithm: 'failover'"

    init(_ settings: String = failover, backends: String = "'10.0.0.1:5432', '10.0.0.2:5432', '10.0.0.3:5432'") throws {
        _ = state.apply(.raiseLevel(.third, author: "eva", at: time))
        try configure(settings, backends: backends)
    }

    mutating func configure(_ settings: String, backends: String) throws {
        let text = """
            { listeners: [{ name: "web", port: 80 }], routes: [{ path: "/", upstream: "db" }],
              upstreams: [{ name: "db", backends: [\(backends)], \(settings) }] }
            """
        configuration = try GatewayConfiguration.read(Array(text.utf8), file: "test")
        let change = ConfigurationChange(
            source: text, configuration: configuration, expectedRevision: nil, author: "eva", at: time)
        _ = state.apply(.applyConfiguration(change))
        selector.adopt(configuration)
        settle()
    }

    /// Lets the given nodes report. The first one is this node.
    mutating func report(_ verdict: HealthVerdict, on numbers: Int..., by nodes: [UInt64] = [1, 2, 3]) {
        let changes = numbers.map { HealthReportChange.Change(key($0), verdict) }
        if nodes.contains(1) { for number in numbers { local[key(number)] = verdict } }
        for node in nodes where hasQuorum {
            _ = state.apply(.reportHealth(HealthReportChange(node: NodeID(node), changes: changes, at: time)))
        }
        settle()
    }

    mutating func check(_ numbers: Int..., giving result: HealthProbeResult) {
        for number in numbers {
            selector.record(.init(backend: key(number), verdict: nil, result: result, isChange: false, startedAt: now))
        }
        settle(after: .milliseconds(500))
    }

    mutating func set(_ mode: BackendAdminMode, of number: Int) {
        _ = state.apply(.setBackendMode(BackendModeChange(backend: key(number), mode: mode, author: "eva", at: time)))
        settle()
    }

    mutating func select(_ number: Int) -> StateCommandOutcome {
        defer { settle() }
        return state.apply(.selectBackend(.manual(key(number), author: "eva", at: time)))
    }

    mutating func settle(as role: FailoverSelector.Role? = nil, after delay: Nanoseconds = .zero) {
        self.role = role ?? self.role
        now = now + delay
        selector.update(state, judged, as: self.role, at: now)
        if hasQuorum {
            let replacements = selector.replacements(in: state, isLeader: self.role == .leader)
            _ = state.apply(.selectBackend(.automatic(replacements, at: time)))
            selector.update(state, judged, as: self.role, at: now)
        }
        standings = judged
        closing.update(configuration, standings, at: now)
        cutoffs.merge(closing.takeChanges(at: now)) { $1 }
    }

    private var judged: BackendStandings {
        BackendStandings(
            configuration, state.backends, own: local, isLogCurrent: hasQuorum, selected: selector.selected,
            after: standings)
    }

    var usable: Set<BackendKey> { standings.usable }

    var nextDeadline: Instant { closing.nextDeadline }

    func cutoff(_ number: Int) -> TunnelClosingSchedule.Cutoff { cutoffs[key(number)] ?? .none }

    func closes(_ number: Int) -> Bool { cutoff(number) != .none }

    private var hasQuorum: Bool { role == .leader || role == .follower }
}

@Suite struct FailoverSelectorTests {
    private var node: Node

    init() throws {
        node = try Node()
        node.report(up, on: 1, 2, 3)
    }

    @Test mutating func closesARemovedBackendThatWasDrainedBeforeThisProcessSawItSelected() throws {
        let settings = Node.failover + ", closeConnectionsAfter: '30s'"
        node = try Node(settings)
        node.report(up, on: 1, 2, 3)
        node.set(.draining, of: 3)
        try node.configure(settings, backends: "'10.0.0.1:5432', '10.0.0.2:5432'")
        #expect(!node.closes(3))
        node.settle(after: .seconds(30))
        #expect(node.closes(3))
    }

    @Test func firstSelectionWaitsForThePreferredBackend() throws {
        var node = try Node(backends: "{ address: '10.0.0.1:5432', backup: true }, '10.0.0.2:5432', '10.0.0.3:5432'")
        node.report(up, on: 1, 3)
        #expect(node.usable == [])
        node.report(up, on: 2)
        #expect(node.usable == [key(2)])
    }

    @Test mutating func onlyTheMajorityReplacesABackendAndItDoesNotReturn() {
        node.report(down, on: 1, by: [1])
        #expect(node.usable == [] && !node.closes(1))
        node.report(down, on: 1, by: [2])
        #expect(node.usable == [key(2)] && node.closes(1))
        node.report(up, on: 1)
        #expect(node.usable == [key(2)] && node.closes(1) && !node.closes(2))
    }

    @Test mutating func backendThatIsDownIsNoLastResort() {
        node.report(down, on: 1, 2, 3)
        #expect(node.usable == [])
        node.report(up, on: 3)
        node.settle(after: .seconds(7))
        #expect(node.usable == [key(3)])
    }

    @Test(arguments: [FailoverSelector.Role.leader, .withoutQuorum(holdsAddresses: true)])
    mutating func standbyThatReturnsFirstFromASharedOutageWaitsForThePrimary(role: FailoverSelector.Role) {
        node.settle(as: role)
        node.report(down, on: 1, 2, 3)
        node.settle(after: .seconds(60))
        node.report(up, on: 2)
        node.settle(after: .seconds(4))
        node.report(up, on: 1)
        node.settle(as: .leader, after: .seconds(60))
        #expect(node.usable == [key(1)])
    }

    @Test(arguments: [(HealthVerdict(.down, reason: "status 503"), UInt64(0)), (down, UInt64(60))])
    mutating func promotedStandbyTakesOverAtOnce(asStandby: HealthVerdict, seconds: UInt64) {
        node.report(asStandby, on: 2, 3)
        node.settle(after: .seconds(seconds))
        node.check(1, giving: .timedOut(after: .seconds(2)))
        node.report(down, on: 1)
        node.check(2, giving: .connected)
        node.report(up, on: 2)
        #expect(node.usable == [key(2)])
    }

    @Test mutating func standbyMustPassACheckAfterThePrimaryHasFailedOne() {
        node.check(1, 2, 3, giving: .connected)
        node.check(1, giving: .timedOut(after: .seconds(2)))
        node.report(down, on: 1)
        node.check(3, giving: .connected)
        #expect(node.usable == [])
        node.check(2, giving: .connected)
        #expect(node.usable == [key(2)])
    }

    @Test mutating func backendsThatDeclineTogetherKeepTheirPrimary() {
        node.check(1, 2, 3, giving: .connected)
        node.check(1, 2, 3, giving: .unexpectedReply(nil))
        for number in 1...3 { node.report(HealthVerdict(.down, reason: "status 500"), on: number) }
        for number in [2, 1] {
            node.check(number, giving: .connected)
            node.report(up, on: number)
        }
        #expect(node.usable == [key(1)])
    }

    @Test mutating func nodeKeepsAPrimaryThatOnlyItReaches() {
        node.report(down, on: 1, 2, 3, by: [2, 3])
        #expect(node.usable == [key(1)] && !node.closes(1))
    }

    @Test mutating func lockedOutFollowersDoNotReplaceTheLeadersPrimary() {
        _ = node.state.apply(.leaderElected(LeaderRecord(node: NodeID(1), term: Term(1), at: time)))
        node.report(down, on: 1, by: [2, 3])
        #expect(node.usable == [key(1)] && !node.closes(1))
        node.report(down, on: 1, by: [1])
        #expect(node.usable == [key(2)] && node.closes(1))
    }

    @Test mutating func standbyThatOnlyTheLeaderHasLostTakesOver() {
        node.report(down, on: 1, 2, 3, by: [1])
        node.report(down, on: 1)
        for _ in 0..<8 { node.settle(after: .seconds(1)) }
        #expect(node.state.selectedBackends["db"] == key(2).address)
    }

    @Test mutating func operatorSelectsOnlyUsableBackends() {
        node.report(down, on: 2)
        #expect(node.select(2) == .refused(.unusableBackend(key(2), state: "down (connect refused)")))
        #expect(node.select(4) == .refused(.unknownBackend(key(4))))
        #expect(node.select(3) == .applied)
        #expect(node.usable == [key(3)] && node.cutoff(1).includesWebSockets)
        #expect(node.state.journal.entries.last?.event == .backendSelected(key(3), author: "eva"))
    }

    @Test mutating func lateProposalDoesNotUndoANewerSelection() {
        _ = node.select(3)
        let late = BackendSelectionChange.Replacement(upstream: "db", previous: key(1).address, next: key(2).address)
        #expect(node.state.apply(.selectBackend(.automatic([late], at: time))) == .unchanged)
    }

    @Test mutating func drainedPrimaryKeepsItsTunnelsOnlyUntilItIsReplaced() {
        node.report(down, on: 2, 3)
        node.set(.draining, of: 1)
        #expect(node.usable == [] && !node.closes(1))
        node.report(up, on: 2)
        #expect(node.usable == [key(2)] && node.closes(1) && node.cutoff(1).includesWebSockets)
    }

    @Test(arguments: [("'30s'", true), ("'never'", false)])
    func drainedPrimaryKeepsItsTunnelsAsLongAsTheFileSays(delay: String, isClosed: Bool) throws {
        var node = try Node(Node.failover + ", closeConnectionsAfter: \(delay)")
        node.report(up, on: 1, 2, 3)
        node.set(.draining, of: 1)
        node.settle(after: .seconds(29))
        #expect(node.usable == [key(2)] && !node.closes(1))
        node.settle(after: .seconds(1))
        #expect(node.closes(1) == isClosed)
    }

    @Test func drainedBackendOfABalancedUpstreamKeepsItsTunnelsUntilItIsDisabled() throws {
        var node = try Node("")
        node.report(up, on: 1, 2, 3)
        node.set(.draining, of: 1)
        #expect(node.usable == [key(2), key(3)] && !node.closes(1))
        node.set(.disabled, of: 1)
        #expect(node.closes(1))
    }

    @Test mutating func selectionFollowsTheConfiguration() throws {
        try node.configure(Node.failover, backends: "'10.0.0.3:5432', '10.0.0.2:5432'")
        #expect(node.usable == [key(3)] && node.closes(1))
        try node.configure(Node.failover, backends: "'10.0.0.2:5432', '10.0.0.3:5432'")
        #expect(node.usable == [key(3)])
        try node.configure("", backends: "'10.0.0.2:5432', '10.0.0.3:5432'")
        #expect(node.usable == [key(2), key(3)] && node.state.selectedBackends.isEmpty && !node.closes(2))
    }

    @Test mutating func withAStalledLogTheFirstHealthyBackendTakesOverAndStays() {
        node.settle(as: .soleHolderWithoutLog)
        node.report(down, on: 1)
        #expect(node.usable == [key(2)] && node.closes(1))
        node.report(up, on: 1)
        node.settle(as: .leader)
        #expect(node.state.selectedBackends["db"] == key(2).address)
    }

    @Test mutating func withoutQuorumANodeChoosesOnlyIfOneBackendIsHealthy() {
        node.settle(as: .withoutQuorum(holdsAddresses: false))
        #expect(node.usable == [key(1)])
        node.report(down, on: 1)
        #expect(node.usable == [] && !node.closes(1))
        node.report(down, on: 2)
        #expect(node.usable == [key(3)] && node.closes(1))
        node.report(up, on: 1, 2)
        #expect(node.usable == [key(3)])
    }

    @Test(arguments: [(true, FailoverSelector.Role.follower, 3), (false, .leader, 3), (false, .follower, 1)])
    mutating func choiceOutlastsTheOutageIfItServedTheClients(
        holdsAddresses: Bool, role: FailoverSelector.Role, expected: Int
    ) {
        node.settle(as: .withoutQuorum(holdsAddresses: holdsAddresses))
        node.report(down, on: 1, 2)
        node.report(up, on: 1, 2)
        node.settle(as: role)
        #expect(node.usable == [key(expected)] && node.state.selectedBackends == ["db": key(expected).address])
    }

    @Test mutating func selectionsAreEncoded() throws {
        _ = node.select(2)
        #expect(try ClusterState(decoding: node.state.encoded()) == node.state)
        let replacement = BackendSelectionChange.Replacement(upstream: "db", previous: nil, next: key(2).address)
        let changes: [BackendSelectionChange] = [
            .manual(key(1), author: "eva", at: time), .automatic([replacement], at: time),
        ]
        for command in changes.map(ClusterStateCommand.selectBackend) {
            #expect(try ClusterStateCommand(decoding: command.encoded()) == command)
        }
    }

    @Test mutating func randomEventsNeverLeaveTwoBackendsOpenOrMoveAHealthyOne() {
        var random = RandomSource(seed: 54)
        for _ in 0..<500 {
            let (before, number) = (node.state.selectedBackends["db"], Int(random.below(3)) + 1)
            node.report(random.below(2) == 0 ? up : down, on: number, by: [UInt64(random.below(3)) + 1])
            let open = (1...3).filter { !node.closes($0) }.map(key)
            #expect(open.count <= 1 && node.usable.isSubset(of: open))
            guard let before, node.state.selectedBackends["db"] != before else { continue }
            #expect(node.state.backends[BackendKey(upstream: "db", address: before)]?.agreedVerdict.status == .down)
        }
    }
}

@Suite struct TunnelClosingScheduleTests {
    @Test func byDefaultOnlyTCPConnectionsAreClosedOnTheClustersVerdict() throws {
        var node = try Node("")
        node.report(up, on: 1, 2, 3)
        node.report(down, on: 1, by: [1])
        #expect(!node.closes(1))
        node.report(down, on: 1)
        #expect(node.cutoff(1) == .init(time: .distantFuture, includesWebSockets: false, sparesLiveTunnels: true))
        node.report(up, on: 1)
        #expect(!node.closes(1))
    }

    @Test(arguments: ["", Node.failover + ","])
    func nodesThatAreLockedOutCloseNoSessionsOfABackendInUse(algorithm: String) throws {
        var node = try Node(algorithm + "closeConnectionsAfter: '0s'")
        _ = node.state.apply(.leaderElected(LeaderRecord(node: NodeID(1), term: Term(1), at: time)))
        node.report(up, on: 1, 2, 3)
        node.report(down, on: 1, by: [2, 3])
        #expect(node.usable.contains(key(1)) && !node.closes(1))
    }

    @Test func delayRestartsAfterARecoveryButNotAfterAnElection() throws {
        var node = try Node("closeConnectionsAfter: '30s'")
        node.report(down, on: 1)
        node.settle(after: .seconds(29))
        node.report(up, on: 1)
        node.report(down, on: 1)
        node.settle(as: .withoutQuorum(holdsAddresses: false), after: .seconds(29))
        #expect(!node.closes(1) && node.nextDeadline == node.now + .seconds(1))
        node.settle(as: .follower, after: .seconds(1))
        #expect(node.cutoff(1).includesWebSockets && node.nextDeadline == .distantFuture)
    }

    @Test func oldProcessClosesTunnelsToALastResortOncePerOutage() throws {
        var node = try Node("closeConnectionsAfter: '0s'")
        node.report(down, on: 1, 2, 3)
        var old = node.closing
        let again = [key(1): TunnelClosingSchedule.Cutoff(time: node.now + .seconds(9), includesWebSockets: false)]
        let results = [again, [key(1): .none], again].map { old.follow($0) }
        #expect(results == [[:], [:], again])
    }

    @Test func oldProcessKeepsTheDelayOfARemovedPrimary() throws {
        let settings = Node.failover + ", closeConnectionsAfter: '30s'"
        var node = try Node(settings)
        node.report(up, on: 1, 2, 3)
        try node.configure(settings, backends: "'10.0.0.2:5432', '10.0.0.3:5432'")
        var old = node.closing
        let closed = [29, 30, 31].map {
            Array(old.takeCutoffs(ofBackendsRemovedFrom: node.configuration, at: node.now + .seconds($0)).keys)
        }
        #expect(closed == [[], [key(1)], []])
    }

    @Test(arguments: [(Node.failover, true), ("", false), (Node.failover + ", closeConnectionsAfter: 'never'", false)])
    func uninformedProcessMattersOnlyForPrimaries(settings: String, closes: Bool) throws {
        var node = try Node(settings)
        node.report(up, on: 1, 2, 3)
        #expect(TunnelClosingSchedule.cutoffsWithoutUpdates(node.configuration).isEmpty != closes)
    }

    @Test func neverKeepsAllTunnels() throws {
        var node = try Node(Node.failover + ", closeConnectionsAfter: 'never'")
        node.report(up, on: 1, 2, 3)
        node.report(down, on: 1)
        #expect(node.usable == [key(2)] && !node.closes(1))
    }

    @Test func byDefaultALastResortKeepsItsTunnelsUntilShortlyAfterAnotherBackendReturns() throws {
        var node = try Node("")
        node.report(up, on: 1, 2, 3)
        node.report(down, on: 1, 2, 3)
        #expect(!node.closes(1))
        node.report(up, on: 2)
        #expect(!node.closes(1))
        node.settle(after: .seconds(7))
        #expect(node.closes(1))
    }

    @Test func newTunnelsToALastResortStayOpen() throws {
        var node = try Node("closeConnectionsAfter: '0s'")
        node.report(down, on: 1, 2, 3)
        let start = node.now
        node.settle(after: .seconds(5))
        #expect(node.usable.count == 3 && node.cutoff(1).time == start)
    }

    @Test(arguments: [("-ERR max number of clients reached", true), ("421 busy", true), ("role:slave", false)])
    func aFullServerKeepsItsSessions(reply: String, keepsThem: Bool) throws {
        let verdict = HealthVerdict(.down, reason: HealthProbeResult.unexpectedReply(reply).description)
        var (pool, primary) = try (Node(""), Node())
        pool.report(verdict, on: 1)
        primary.report(up, on: 1)
        primary.report(verdict, on: 1, 2, 3)
        #expect(pool.cutoff(1).sparesLiveTunnels == keepsThem && primary.closes(1) != keepsThem)
    }

    @Test func aSilentPrimaryKeepsItsSessionsUntilItIsReplaced() throws {
        var node = try Node()
        node.report(up, on: 1, 2, 3)
        node.report(HealthVerdict(.down, reason: "timed out after 2000 ms"), on: 1, 2, 3)
        #expect(!node.closes(1))
        node.report(up, on: 2)
        node.settle(after: .seconds(7))
        #expect(node.closes(1) && !node.cutoff(1).sparesLiveTunnels)
    }

    @Test func theSessionsOfARenamedUpstreamEndWithItsPrimary() throws {
        var node = try Node()
        node.report(up, on: 1, 2, 3)
        var (schedule, configuration) = (node.closing, node.configuration)
        configuration.upstreams.append(configuration.upstreams[0])
        configuration.upstreams[0].name = "reads"
        for (name, selected) in [("db", 1), ("sql", 1), ("sql", 2)] {
            configuration.upstreams[1].name = name
            let standings = BackendStandings(
                configuration, [:], own: [:], isLogCurrent: true,
                selected: ["reads": key(3).address, name: key(selected).address])
            schedule.update(configuration, standings, at: node.now)
            #expect((schedule.takeChanges(at: node.now)[key(1)] != nil) == (selected == 2))
        }
    }
}
