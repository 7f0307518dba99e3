import Admin
import Model
import Posix

extension FeatureLevelRequirement {
    /// Tells the operator if a change with this requirement has raised the level beyond that of the previous release.
    func warnIfWayBackEnded(from before: StatusDocument, to after: StatusDocument) {
        guard before.featureLevel == Int(FeatureLevel.ofPreviousRelease.rawValue),
            after.featureLevel != before.featureLevel
        else { return }
        Terminal.writeNotice("warning: \(Release.wayBackNotice(for: feature))")
    }
}
