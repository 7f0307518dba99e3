import Admin
import Node
import Posix
import State

/// Refuses an upgrade in place that could not finish, because raising the feature level would change a stored setting.
///
/// The new process has no state of its own before the old one pauses, so it asks that one through the admin API.
struct PredecessorLevelCheck {
    let configPath: String

    /// Returns nil also if the old process cannot be asked, for example because the node file has new credentials. The
    /// raise then waits, as it does after a restart.
    func refusal() -> String? {
        guard let client = try? AdminClientOptions(addresses: nil, configPath: configPath).makeClient(singleNode: true),
            let level = try? client.status(.stale).featureLevel, level < FeatureLevel.ofPreviousRelease.rawValue,
            let response = try? client.send(.get("/v1/snapshot", [], .stale)),
            let state = try? SnapshotArchive(decoding: response.body).replicatedState()
        else { return nil }
        let settings: [String] = state.cluster.sensitiveSettings()
        return settings.isEmpty ? nil : "\(LevelObstacle.settings(settings)), and upgrade again"
    }
}
