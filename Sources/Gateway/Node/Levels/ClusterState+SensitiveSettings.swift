import Configuration
import Posix
import State

extension ClusterState {
    /// Returns the stored settings that would behave differently if the feature level rose.
    package func sensitiveSettings(reusing served: AssembledConfiguration? = nil) -> [String] {
        guard level < .ofPreviousRelease, configuration != nil else { return [] }
        let files: AssembledConfiguration? = try? AssembledConfiguration(
            ConfigurationFile.stored(sources), reusing: served)
        return files?.settingsSensitive(toRaising: level) ?? []
    }
}

extension ReplicatedState {
    /// Gives a restored cluster the newest level, unless a stored setting would then behave differently.
    ///
    /// - Returns: The reason why the level has stayed.
    package mutating func raiseLevelForRestore() -> LevelObstacle? {
        let settings: [String] = cluster.sensitiveSettings()
        guard settings.isEmpty else { return .settings(settings) }
        // Each machine builds the same snapshot by itself, so the event cannot have the present time.
        let time: WallTime = cluster.journal.entries.last?.at ?? WallTime(millisecondsSince1970: 0)
        _ = apply(.cluster(.raiseLevel(.newest, author: "restore", at: time)))
        return nil
    }
}
