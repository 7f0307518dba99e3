/// Identifies the formats that all nodes of a cluster can read: log entries, snapshots and keys of the gateway file.
///
/// The cluster's level is part of the replicated state, and `LevelGate` decides when it rises. Until then all data is
/// written in the old formats. `docs/reference/formats.md` lists the formats of each level.
public enum FeatureLevel: UInt8, Hashable, Sendable, Comparable, CaseIterable {
    /// The lowest feature level: the formats of the gwnode releases that predate feature levels.
    case released = 1
    case second = 2
    case third = 3
    case fourth = 4
    case fifth = 5
    case sixth = 6

    public static let newest = FeatureLevel.allCases.last!
    /// The newest level that the previous release reads. Lower ones occur only in stored data, and until it is raised.
    public static let ofPreviousRelease: FeatureLevel = .fifth

    public static func < (left: Self, right: Self) -> Bool { left.rawValue < right.rawValue }
}
