import Model
import Posix

/// A validated configuration file, with its warnings and the feature level that nodes must support to read it.
package struct LoadedConfiguration<Value: Sendable>: Sendable {
    /// Whether a configuration is newly submitted or already stored, which decides how strictly it is validated.
    package enum Origin: Sendable {
        /// The configuration is being submitted, so all current validation rules apply.
        case new
        /// Like `new`, except that the caller decides which of the unsafe settings to refuse.
        case change
        /// The configuration is already in use. Anything that an earlier gwnode version accepted must remain accepted.
        case stored
    }

    package var value: Value
    /// The problems that would reject this configuration if it were newly submitted, and the values that are valid but
    /// probably unintended.
    package var warnings: [ConfigurationProblem]
    /// The feature level that the configuration requires, or nil if the previous release can read it.
    package var levelRequirement: FeatureLevelRequirement?
    package var secretReferences: [SecretReference] = []
    /// The grant violations of a stored part. `value` omits the settings concerned.
    package var grantViolations: [GrantViolation] = []
    /// Those that the text shows by itself. `unsafeSettings(in:file:on:)` adds those that need the router or a node file.
    package var unsafeSettings: [UnsafeSetting] = []
}
