/// The answer of `PUT /v1/config`.
package struct RevisionDocument: Codable, Sendable {
    /// The revision now in force; null when the text was only validated.
    @NullIfAbsent package var revision: UInt64?
    /// True when the same text was in force already, so that there is no new revision; else absent.
    package var unchanged: Bool?
    /// What is allowed but probably not meant, or was wrong before; absent where there is nothing.
    package var warnings: [String]?

    package init(revision: UInt64?, unchanged: Bool? = nil, warnings: [String] = []) {
        self.revision = revision
        self.unchanged = unchanged
        self.warnings = warnings.isEmpty ? nil : warnings
    }

    init(_ applied: AppliedConfiguration) {
        self.init(revision: applied.revision.number, warnings: applied.warnings)
    }
}
