/// What it means for a file to violate a validation rule.
enum RuleSeverity: Sendable {
    /// The file is rejected. No release may ever have stored such a file.
    case invalid
    /// A new file is rejected. A stored one gets a warning, because a release accepted it and it must keep serving.
    case invalidUnlessStored
    /// The violation is an `UnsafeSetting`, which a change may keep but not add.
    case unsafeSetting
}
