/// The reason why a cluster stays below the feature level of the previous release.
package enum LevelObstacle: Equatable, Sendable, CustomStringConvertible {
    /// These members could not read the level.
    case members([MemberReleases.Member])
    /// These stored settings would behave differently. Each text names the place and its correction.
    case settings([String])

    package var description: String {
        switch self {
        case .members(let members):
            let names: String = members.map(\.description).joined(separator: ", ")
            return "\(names) must first be upgraded, or removed with `gwnode members remove`"
        case .settings(let settings):
            return settings[0] + (settings.count > 1 ? " (and \(settings.count - 1) more)" : "")
        }
    }
}
