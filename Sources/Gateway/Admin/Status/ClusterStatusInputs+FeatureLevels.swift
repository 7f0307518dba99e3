import Posix
import Raft
import State

extension ClusterStatusInputs {
    /// Returns the members that are not known to support the feature level `level`, each with the reason.
    package func members(below level: FeatureLevel) -> [String] {
        let supportedLevels = Dictionary(aliveExtensions.map { ($0.node, $0.report.newestLevel) }) { first, _ in
            first
        }
        return directory.members.compactMap { member in
            guard let newest = supportedLevels[member.id] else { return "\(member.name) (unreachable)" }
            if newest >= level.rawValue { return nil }
            return "\(member.name) (version \(lastReports[member.id]?.report.version ?? "unknown"), level \(newest))"
        }
    }
}
