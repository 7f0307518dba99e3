import Model
import Posix
import Raft
import State
import Testing

private let timestamp = WallTime(millisecondsSince1970: 1_000)
private let later = WallTime(millisecondsSince1970: 2_000)

private func key(_ number: Int, upstream: String = "a") -> BackendKey {
    BackendKey(upstream: upstream, address: SocketAddress("10.0.0.\(number):80")!)
}

private func configure(
    _ source: String = "{}", backends: [BackendKey] = [key(1), key(2)], expected: ConfigurationRevision? = nil
) -> ClusterStateCommand {
    .applyConfiguration(
        ConfigurationChange(
            source: source, backends: backends, virtualAddresses: [IPAddress("192.0.2.1")!],
            expectedRevision: expected, author: "eva", at: timestamp))
}

private func report(_ node: UInt64, _ backend: BackendKey, _ status: HealthStatus, _ reason: String = "")
    -> ClusterStateCommand
{
    let change = HealthReportChange.Change(backend, HealthVerdict(status, reason: reason))
    return .reportHealth(HealthReportChange(node: NodeID(node), changes: [change], at: timestamp))
}

private func setMode(_ backend: BackendKey, _ mode: BackendAdminMode) -> ClusterStateCommand {
    .setBackendMode(BackendModeChange(backend: backend, mode: mode, author: "eva", at: timestamp))
}

private func configured() -> ClusterState {
    var state = ClusterState()
    _ = state.apply(configure())
    return state
}

@Suite struct ClusterStateConfigurationTests {
    @Test func revisionsStartAtOneAndIncrease() {
        var state = ClusterState()
        #expect(state.revision == .none)
        #expect(state.apply(configure("one")) == .configured(ConfigurationRevision(1)))
        #expect(state.apply(configure("two")) == .configured(ConfigurationRevision(2)))
        #expect(state.configuration?.source == "two")
        #expect(state.sources(at: ConfigurationRevision(1), of: nil) == ["main": "one"])
        #expect(state.sources(at: ConfigurationRevision(3), of: nil) == nil)
    }

    @Test func staleChangeIsRefusedAndChangesNothing() {
        var state = configured()
        let before = state
        #expect(
            state.apply(configure("late", expected: ConfigurationRevision.none))
                == .refused(.revisionConflict(expected: .none, current: ConfigurationRevision(1))))
        #expect(state == before)
        #expect(
            state.apply(configure("right", expected: ConfigurationRevision(1))) == .configured(ConfigurationRevision(2))
        )
    }

    @Test func retainedBackendsKeepModeAndHealth() {
        var state = configured()
        _ = state.apply(setMode(key(1), .draining))
        _ = state.apply(report(1, key(1), .down, "status 503"))
        _ = state.apply(configure(backends: [key(1), key(3)]))
        #expect(state.backends[key(1)]?.mode == .draining)
        #expect(state.backends[key(1)]?.agreedVerdict == HealthVerdict(.down, reason: "status 503"))
        #expect(state.backends[key(2)] == nil)
        #expect(state.backends[key(3)] == ReplicatedBackendState())
    }

    @Test func historyIsBoundedInNumberAndBytes() {
        var state = ClusterState()
        for number in 1...30 { _ = state.apply(configure("\(number)")) }
        #expect(state.history.map(\.source) == (10...29).map { "\($0)" })
        let large = String(repeating: "x", count: ClusterStateCommand.Limit.legacySourceBytes)
        for _ in 1...14 { _ = state.apply(configure(large)) }
        #expect(state.history.count == 4)
        #expect(state.configuration?.source == large)
        _ = state.apply(.raiseLevel(.second, author: "eva", at: .now()))
        for _ in 1...14 { _ = state.apply(configure(large)) }
        #expect(state.history.count == 12)
    }

    /// A flapping backend must not evict elections from the journal. Below feature level 2 it does, because all nodes
    /// have to evict identically.
    @Test(arguments: FeatureLevel.allCases) func journalReservesEntriesForEveryEventKind(level: FeatureLevel) {
        var state = ClusterState()
        _ = state.apply(configure(backends: [key(1)]))
        if level > .released { _ = state.apply(.raiseLevel(level, author: "eva", at: .now())) }
        _ = state.apply(.leaderElected(LeaderRecord(node: NodeID(1), term: Term(1), at: .now())))
        for number in 1...400 {
            _ = state.apply(report(1, key(1), number.isMultiple(of: 2) ? .up : .down, "flaps"))
        }
        #expect(state.journal.entries.count == ClusterState.Limit.journal)
        #expect(state.journal.entries.contains { $0.event.kind == "leader-elected" } == (level >= .second))
        let known = state.journal.knownEntries
        #expect(known.count { $0.event.kind == "leader-elected" } == 1, "the node itself keeps it at every level")
        #expect(known.map(\.sequence) == known.map(\.sequence).sorted())
    }
}

@Suite struct ClusterStateHealthTests {
    /// Each string has the reports of nodes 1, 2 and so on: `u` (up), `d` (down) or `.` (none). It is followed by the
    /// agreed status.
    @Test(arguments: [
        ("", HealthStatus.unknown), ("...", .unknown), ("u", .up), ("d", .down), ("ud", .up), ("dd", .down),
        ("d..", .down), ("dd.", .down), ("ud.", .up), ("udd", .down), ("uud", .up), ("uudd", .up), ("uuddd", .down),
        ("ddddd", .down),
    ])
    func agreedVerdictIsThatOfTheMajorityOfReporters(reports: String, agreed: HealthStatus) {
        var state = configured()
        for (node, status) in zip(UInt64(1)..., reports) where status != "." {
            _ = state.apply(report(node, key(1), status == "u" ? .up : .down))
        }
        #expect(state.backends[key(1)]?.agreedVerdict.status == agreed)
    }

    @Test func reportsAreReplacedAndWithdrawn() {
        var state = configured()
        #expect(state.apply(report(2, key(1), .down, "connect refused")) == .applied)
        #expect(state.apply(report(2, key(1), .down, "connect refused")) == .unchanged)
        #expect(state.apply(report(1, key(1), .up, "connected")) == .applied)
        #expect(state.backends[key(1)]?.reports.map(\.node) == [NodeID(1), NodeID(2)])
        #expect(state.apply(report(2, key(1), .unknown)) == .applied)
        #expect(state.backends[key(1)]?.verdict(of: NodeID(2)) == nil)
        #expect(state.apply(report(2, key(1), .unknown)) == .unchanged)
    }

    @Test func ignoresReportOnUnknownBackend() {
        var state = configured()
        let before = state
        #expect(state.apply(report(1, key(9), .down)) == .unchanged)
        #expect(state == before)
    }

    @Test func journalRecordsOnlyAgreedHealthChanges() {
        var state = configured()
        let before = state.journal.entries.count
        _ = state.apply(report(1, key(1), .up, "connected"))
        _ = state.apply(report(2, key(1), .up, "connected"))
        _ = state.apply(report(3, key(1), .down, "connect refused"))
        _ = state.apply(report(2, key(1), .down, "timed out after 500 ms"))
        let events = state.journal.entries.dropFirst(before).map(\.event)
        #expect(
            events == [
                .backendHealthChanged(key(1), HealthVerdict(.up, reason: "connected")),
                .backendHealthChanged(key(1), HealthVerdict(.down, reason: "timed out after 500 ms")),
            ])
    }

    @Test func removesReportsOfLostNodes() {
        var state = configured()
        _ = state.apply(report(1, key(1), .up))
        _ = state.apply(report(2, key(1), .down))
        _ = state.apply(report(3, key(1), .down))
        #expect(state.apply(.removeHealthReports(of: [NodeID(2), NodeID(3)], at: timestamp)) == .applied)
        #expect(state.backends[key(1)]?.agreedVerdict.status == .up)
        #expect(state.apply(.removeHealthReports(of: [NodeID(2)], at: timestamp)) == .unchanged)
    }
}

@Suite struct ClusterStateRecordTests {
    @Test func modeOfAnUnknownBackendIsRefusedWithTheReason() {
        var state = configured()
        let before = state
        #expect(state.apply(setMode(key(9), .disabled)) == .refused(.unknownBackend(key(9))))
        #expect(
            state.apply(setMode(key(1, upstream: "b"), .disabled)) == .refused(.unknownUpstream("b")))
        #expect(state == before)
        #expect(StateCommandRefusal.unknownBackend(key(9)).description == "upstream a has no backend 10.0.0.9:80")
    }

    @Test func settingCurrentModeChangesNothing() {
        var state = configured()
        #expect(state.apply(setMode(key(1), .enabled)) == .unchanged)
        #expect(state.apply(setMode(key(1), .draining)) == .applied)
        #expect(state.journal.entries.last?.event == .backendModeChanged(key(1), .draining, author: "eva"))
    }

    @Test func leadersOfOldTermsAreRefused() {
        var state = ClusterState()
        func elected(_ node: UInt64, _ term: UInt64) -> ClusterStateCommand {
            .leaderElected(LeaderRecord(node: NodeID(node), term: Term(term), at: timestamp))
        }
        #expect(state.apply(elected(1, 5)) == .applied)
        #expect(state.apply(elected(1, 5)) == .unchanged)
        #expect(state.apply(elected(2, 4)) == .refused(.staleTerm(Term(4), current: Term(5))))
        #expect(state.leader?.node == NodeID(1))
    }

    @Test func releaseIsFinalInItsTerm() {
        var state = ClusterState()
        func moved(_ holder: UInt64?, _ term: UInt64) -> ClusterStateCommand {
            .virtualAddressesMoved(
                VirtualAddressHolderRecord(holder: holder.map(NodeID.init), term: Term(term), at: timestamp))
        }
        #expect(state.apply(moved(1, 5)) == .applied)
        #expect(state.apply(moved(nil, 5)) == .applied)
        #expect(state.apply(moved(1, 5)) == .unchanged)
        #expect(state.virtualAddressHolder?.holder == nil)
        #expect(state.apply(moved(2, 6)) == .applied)
        #expect(state.apply(moved(nil, 5)) == .refused(.staleTerm(Term(5), current: Term(6))))
        #expect(state.virtualAddressHolder?.holder == NodeID(2))
    }

    @Test func membersAreBounded() {
        var state = ClusterState()
        func describe(_ number: Int) -> ClusterStateCommand {
            let record = MemberRecord(
                id: NodeID(UInt64(number)), name: "gw\(number)", raft: "", admin: "", version: "1.0")
            return .describeMember(record, at: timestamp)
        }
        for number in 1...ClusterState.Limit.members { #expect(state.apply(describe(number)) == .applied) }
        #expect(state.apply(describe(1)) == .unchanged)
        #expect(
            state.apply(describe(1000)) == .refused(.tooMany(what: "members", limit: ClusterState.Limit.members)))
    }

    @Test func journalIsBoundedAndSequenceContinues() {
        var state = configured()
        for round in 1...300 { _ = state.apply(setMode(key(1), round.isMultiple(of: 2) ? .enabled : .draining)) }
        #expect(state.journal.entries.count == ClusterState.Limit.journal)
        #expect(state.journal.entries.last?.sequence == 301)
        #expect(state.journal.nextSequence == 302)
    }
}
