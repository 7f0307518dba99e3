/// A reason why a text cannot be read. It quotes nothing from a YAML text, which may hold passwords.
package struct YAMLError: Error {
    package let line: Int
    /// A phrase that completes "line 3 …".
    package let problem: String
}
