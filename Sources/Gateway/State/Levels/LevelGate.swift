import Model
import Posix

/// Decides when the cluster's feature level rises, and which changes must wait for that.
///
/// Every cluster rises to the level of the previous release at once, which keeps the way back. The newest level ends
/// it, so that waits until every member has been upgraded, and then for a day or for a change that needs it.
package struct LevelGate: Sendable {
    /// What happens to an operator's change.
    package enum Admission: Equatable, Sendable {
        case propose(ClusterStateCommand)
        case raise(to: FeatureLevel)
        case refuse(StateCommandRefusal)
    }

    /// How long an upgraded cluster keeps the way back if no change ends it.
    package static let wayBackPeriod: Nanoseconds = .seconds(24 * 60 * 60)

    private let state: ClusterState
    private let releases: MemberReleases
    private let sensitiveSettings: [String]

    /// - Parameter sensitiveSettings: The stored settings that would behave differently at a higher level.
    package init(_ state: ClusterState, _ releases: MemberReleases, sensitiveSettings: [String]) {
        (self.state, self.releases, self.sensitiveSettings) = (state, releases, sensitiveSettings)
    }

    /// Returns the level at which a change is proposed without further thought.
    ///
    /// Files do not show which of the older levels their keys need, so they are taken to need all of them.
    package static func level(for command: ClusterStateCommand, needing requirement: FeatureLevelRequirement?)
        -> FeatureLevel
    {
        let ofFiles: FeatureLevel = command.changesFiles ? .ofPreviousRelease : .released
        return max(command.requiredLevel, requirement?.level ?? .released, ofFiles)
    }

    /// What keeps the cluster below the level of the previous release.
    package var obstacle: LevelObstacle? {
        guard state.level < .ofPreviousRelease else { return nil }
        let older: [MemberReleases.Member] = releases.members(before: .previous)
        if !older.isEmpty { return .members(older) }
        return sensitiveSettings.isEmpty ? nil : .settings(sensitiveSettings)
    }

    package var areAllUpgraded: Bool { releases.notUpgraded.isEmpty }

    /// A cluster without a gateway file has nothing to go back to, so it does not wait for members that have yet to start.
    private var isNew: Bool { state.configuration == nil && releases.members(before: .current).isEmpty }

    /// Returns the level to which the cluster should now rise by itself, if any.
    ///
    /// - Parameter upgradedFor: How long `areAllUpgraded` has been true.
    package func dueLevel(upgradedFor: Nanoseconds) -> FeatureLevel? {
        guard state.level < .newest, obstacle == nil else { return nil }
        if isNew {
            // The report of a connected member is on its way, and may name the previous release.
            return releases.notUpgraded.contains(where: \.isConnected) ? nil : .newest
        }
        if state.level < .ofPreviousRelease { return .ofPreviousRelease }
        return areAllUpgraded && upgradedFor >= Self.wayBackPeriod ? .newest : nil
    }

    package func admit(_ command: ClusterStateCommand, needing requirement: FeatureLevelRequirement?) -> Admission {
        let needed: FeatureLevel = Self.level(for: command, needing: requirement)
        if needed <= state.level { return .propose(command) }
        if let obstacle {
            return requirement == nil
                ? admit(command.withoutSafeguards, despite: obstacle) : .refuse(.awaitsUpgrade(obstacle))
        }
        if isNew { return .raise(to: .newest) }
        if needed <= .ofPreviousRelease { return .raise(to: .ofPreviousRelease) }
        guard areAllUpgraded else {
            return .refuse(.unsupportedByMembers(feature: requirement?.feature ?? "this change", releases.notUpgraded))
        }
        // The level never decreases, so it does not rise for a change that would be refused anyway.
        var next: ClusterState = state
        _ = next.apply(.raiseLevel(needed, author: "", at: WallTime(millisecondsSince1970: 0)))
        if case .refused(let refusal) = next.apply(command) { return .refuse(refusal) }
        return .raise(to: needed)
    }

    /// Lets through what the present level can store, so that the operator can remove the member, correct the file or
    /// react to an incident.
    private func admit(_ command: ClusterStateCommand, despite obstacle: LevelObstacle) -> Admission {
        guard command.requiredLevel <= state.level else { return .refuse(.awaitsUpgrade(obstacle)) }
        guard command.changesFiles else { return .propose(command) }
        // An older member may not know a key of the file.
        guard case .settings = obstacle, !dropsModeOrSelection(command) else {
            return .refuse(.awaitsUpgrade(obstacle))
        }
        return .propose(command)
    }

    /// The present level does not record what a change drops, so no rollback could restore it.
    private func dropsModeOrSelection(_ command: ClusterStateCommand) -> Bool {
        var next: ClusterState = state
        _ = next.apply(command)
        return state.selectedBackends.keys.contains { upstream in next.selectedBackends[upstream] == nil }
            || state.backends.contains { key, backend in backend.mode != .enabled && next.backends[key] == nil }
    }
}

extension ClusterStateCommand {
    /// The command without the parts that only the level of the previous release can store. They guard against a
    /// concurrent change, or restore what lower levels never record.
    fileprivate var withoutSafeguards: ClusterStateCommand {
        switch self {
        case .conditional(let command, _): return command.withoutSafeguards
        case .setBackendMode(var change):
            change.sparesLastBackend = false
            return .setBackendMode(change)
        case .applyConfiguration(var change):
            change.restoredRevision = nil
            return .applyConfiguration(change)
        case .applyFiles(var change):
            change.restoredRevision = nil
            return .applyFiles(change)
        default: return self
        }
    }

    fileprivate var changesFiles: Bool {
        switch self {
        case .conditional(let command, _): command.changesFiles
        case .applyConfiguration, .applyFiles: true
        default: false
        }
    }
}
