import Posix

/// A feature in use, and the minimum feature level that nodes need in order to support it.
package struct FeatureLevelRequirement: Equatable, Sendable {
    package var level: FeatureLevel
    /// The name of the feature that needs a newer gwnode version, as an operator knows it, such as a key of the gateway
    /// file.
    package var feature: String

    package init(level: FeatureLevel, feature: String) {
        self.level = level
        self.feature = feature
    }
}
