import Configuration
import Model
import State

/// The files that a client has submitted to be validated or applied.
package struct ConfigurationUpload: Sendable {
    package var files: [ConfigurationFile]
    package var removedParts: [String] = []
    /// Whether to remove all parts that are not among `files`.
    package var prunes = false
    /// The texts in force, by `PartName`, against which the files are validated.
    package private(set) var current: [String: String] = [:]
    /// The names of the submitted files whose texts are in force already.
    private(set) var unchangedFiles: Set<String> = []
    /// The configuration revision that must be active for this upload to be applied, or nil to replace any revision.
    package var expectedRevision: ConfigurationRevision?
    package var author: String
    /// The operator's description of the change.
    package var message: String
    /// Whether the client's token is limited to parts, so that it may change only a part with a grant.
    package var needsGrant = false
    /// Whether the client has a preview token, so that the nodes must try, read and decrypt nothing that the files name.
    package var isUntrusted: Bool = false
    package var options = ReviewOptions()
    /// The revision whose modes and selections a rollback restores.
    package var restoredRevision: ConfigurationRevision?
    /// The state that `current` comes from.
    package private(set) var baseState: ClusterState?

    package init(files: [ConfigurationFile], author: String, message: String = "") {
        self.files = files
        self.author = author
        self.message = message
    }

    /// The names of the files that the upload replaces or removes.
    package var names: [String] { files.map(\.name) + removedParts }

    package var involvesParts: Bool { current.count > 1 || names != [PartName.main] }

    /// The files that are in force afterwards.
    package var resultingFiles: [ConfigurationFile] {
        let replaced = Set(names)
        return files + ConfigurationFile.stored(current).filter { !replaced.contains($0.name) }
    }

    /// Relates the upload to the files in force. Parts are validated against each other, so the upload then holds only
    /// for that revision.
    package mutating func base(on state: ClusterState) {
        current = state.sources
        baseState = state
        if prunes { removedParts = Set(current.keys).subtracting(files.map(\.name) + [PartName.main]).sorted() }
        if involvesParts { expectedRevision = state.revision }
    }

    /// Drops the files whose text is already in force.
    mutating func removeUnchangedFiles() {
        let unchanged = Set(files.filter { current[$0.name]?.utf8.elementsEqual($0.source.utf8) == true }.map(\.name))
        files.removeAll { unchanged.contains($0.name) }
        unchangedFiles = unchanged
    }
}
