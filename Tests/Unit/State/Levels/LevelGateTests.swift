import Model
import Posix
import Raft
import State
import Testing

@Suite struct LevelGateTests {
    private static let time = WallTime(millisecondsSince1970: 0)
    private static let newKey = FeatureLevelRequirement(level: .sixth, feature: "files.sendPHPSources")
    private static let secret = ClusterStateCommand.setStickySecret("needs level 2", at: time)
    private static let lowLevels = FeatureLevel.allCases.filter { $0 < .ofPreviousRelease }

    private static func file(replacing revision: UInt64? = nil) -> ClusterStateCommand {
        .applyConfiguration(
            ConfigurationChange(
                source: "{}", backends: [], virtualAddresses: [],
                expectedRevision: revision.map { ConfigurationRevision($0) }, author: "eva", at: time))
    }

    /// gw1 has this version and gw2 has `other`.
    private func gate(
        at level: FeatureLevel, other: String = "0.5.0", isConnected: Bool = true, isConfigured: Bool = true,
        settings: [String] = []
    ) -> LevelGate {
        var state = ClusterState()
        _ = state.apply(.raiseLevel(level, author: "eva", at: Self.time))
        if isConfigured { _ = state.apply(Self.file()) }
        let releases = MemberReleases([
            .init(name: "gw1", version: "0.5.0"), .init(name: "gw2", version: other, isConnected: isConnected),
        ])
        return LevelGate(state, releases, sensitiveSettings: settings)
    }

    private func refusal(_ admission: LevelGate.Admission) -> String? {
        if case .refuse(let refusal) = admission { "\(refusal)" } else { nil }
    }

    @Test(arguments: [
        ("0.1.0", Release.older), ("0.3.9", .older), ("0.4.0", .previous), ("0.4.2", .previous), ("0.5.0", .current),
        ("0.10.0", .current), ("1.0.0-rc1", .current), ("", nil), ("next", nil),
    ])
    func readsVersions(version: String, release: Release?) {
        #expect(Release(version: version) == release)
    }

    @Test func aNewClusterStartsAtTheNewestLevelWithoutItsAbsentMembers() {
        #expect(gate(at: .released, isConfigured: false).dueLevel(upgradedFor: .zero) == .newest)
        let incomplete = gate(at: .released, other: "", isConnected: false, isConfigured: false)
        #expect(incomplete.dueLevel(upgradedFor: .zero) == .newest)
        #expect(incomplete.admit(Self.file(), needing: nil) == .raise(to: .newest))
    }

    @Test func aNewClusterLeavesRoomForAMemberOfThePreviousRelease() {
        #expect(gate(at: .released, other: "", isConfigured: false).dueLevel(upgradedFor: .zero) == nil)
        #expect(gate(at: .released, other: "0.4.0", isConfigured: false).dueLevel(upgradedFor: .zero) == .fifth)
    }

    @Test(arguments: lowLevels, ["0.4.0", "0.5.0", ""])
    func anyClusterRisesToTheLevelOfThePreviousRelease(level: FeatureLevel, other: String) {
        let gate = gate(at: level, other: other, isConnected: false)
        #expect(gate.dueLevel(upgradedFor: .zero) == .fifth)
        #expect(gate.admit(Self.file(), needing: nil) == .raise(to: .fifth))
    }

    @Test func anOlderMemberHoldsTheLevelBackButCanBeRemoved() {
        let gate = gate(at: .released, other: "0.3.0", isConnected: false)
        #expect(gate.dueLevel(upgradedFor: LevelGate.wayBackPeriod) == nil)
        for command in [Self.file(), Self.secret] {
            #expect(refusal(gate.admit(command, needing: nil))?.contains("gw2 (version 0.3.0) must first be") == true)
        }
        let removal = ClusterStateCommand.changeMember(
            MemberChangeCommand(.remove(NodeID(2)), author: "eva", at: Self.time))
        let guarded = ClusterStateCommand.conditional(removal, on: CommandPrecondition(membersOf: ClusterState()))
        #expect(gate.admit(guarded, needing: nil) == .propose(removal))
    }

    @Test func aSensitiveSettingHoldsTheLevelBackButCanBeCorrected() {
        let gate = gate(at: .released, settings: ["routes[0] would change", "so would routes[1]"])
        #expect(gate.dueLevel(upgradedFor: LevelGate.wayBackPeriod) == nil)
        #expect(gate.admit(Self.file(), needing: nil) == .propose(Self.file()))
        for admission in [gate.admit(Self.secret, needing: nil), gate.admit(Self.file(), needing: Self.newKey)] {
            #expect(refusal(admission)?.hasSuffix("routes[0] would change (and 1 more)") == true)
        }
    }

    @Test func anIncidentCanBeHandledWhileTheRaiseWaits() throws {
        let backend = BackendKey(upstream: "app", address: try #require(SocketAddress("10.0.0.1:80")))
        let file = ConfigurationChange(
            source: "{}", backends: [backend], virtualAddresses: [], expectedRevision: nil, author: "eva", at: Self.time
        )
        let disable = BackendModeChange(backend: backend, mode: .disabled, author: "eva", at: Self.time)
        var state = ClusterState()
        _ = state.apply(.applyConfiguration(file))
        _ = state.apply(.setBackendMode(disable))
        let gate = LevelGate(state, MemberReleases([]), sensitiveSettings: ["routes[0] would change"])
        var (strict, rollback) = (disable, file)
        (strict.sparesLastBackend, rollback.restoredRevision) = (true, ConfigurationRevision(1))
        #expect(gate.admit(.setBackendMode(strict), needing: nil) == .propose(.setBackendMode(disable)))
        #expect(gate.admit(.applyConfiguration(rollback), needing: nil) == .propose(.applyConfiguration(file)))
        #expect(refusal(gate.admit(Self.file(), needing: nil)) != nil, "a rollback would enable the backend again")
    }

    @Test func theWayBackStaysOpenForADay() {
        let gate = gate(at: .fifth, isConnected: false)
        #expect(gate.dueLevel(upgradedFor: LevelGate.wayBackPeriod - .seconds(1)) == nil)
        #expect(gate.dueLevel(upgradedFor: LevelGate.wayBackPeriod) == .newest)
        #expect(gate.admit(Self.file(), needing: nil) == .propose(Self.file()))
        #expect(self.gate(at: .newest).dueLevel(upgradedFor: LevelGate.wayBackPeriod) == nil)
    }

    @Test func aNewKeyEndsTheWayBackEvenWhileAMemberIsDown() {
        #expect(gate(at: .fifth, isConnected: false).admit(Self.file(), needing: Self.newKey) == .raise(to: .sixth))
    }

    @Test(arguments: ["0.4.0", ""]) func theGateStaysClosedWhileAMemberMayRunThePreviousRelease(other: String) {
        let gate = gate(at: .fifth, other: other, isConnected: false)
        #expect(gate.dueLevel(upgradedFor: LevelGate.wayBackPeriod) == nil)
        #expect(
            refusal(gate.admit(Self.file(), needing: Self.newKey))?.hasPrefix(
                "files.sendPHPSources is not known to gw2") == true)
    }

    @Test func aChangeThatFailsKeepsTheWayBack() {
        let conflict = StateCommandRefusal.revisionConflict(
            expected: ConfigurationRevision(7), current: ConfigurationRevision(1))
        #expect(gate(at: .fifth).admit(Self.file(replacing: 7), needing: Self.newKey) == .refuse(conflict))
    }
}
