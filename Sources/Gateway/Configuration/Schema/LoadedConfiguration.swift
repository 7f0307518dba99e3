import Posix

/// A validated configuration file, with its warnings and the feature level that it requires.
package struct LoadedConfiguration<Value: Sendable>: Sendable {
    /// Whether a configuration is newly submitted or already stored, which decides how strictly it is validated.
    package enum Origin: Sendable {
        /// The configuration is being submitted, so all current validation rules apply.
        case new
        /// The configuration is already in use. Anything that an earlier gwnode version accepted must remain accepted.
        case stored
    }

    package var value: Value
    /// The problems that would reject this configuration if it were newly submitted.
    package var warnings: [ConfigurationProblem]
    /// The feature level that the configuration requires, or nil if every released gwnode version can read it.
    package var levelRequirement: FeatureLevelRequirement?
}

/// A feature in use, and the minimum feature level that nodes need in order to support it.
package struct FeatureLevelRequirement: Equatable, Sendable {
    package var level: FeatureLevel
    /// The feature's name as an operator knows it, such as a key of the gateway file.
    package var feature: String

    package init(level: FeatureLevel, feature: String) {
        self.level = level
        self.feature = feature
    }
}
