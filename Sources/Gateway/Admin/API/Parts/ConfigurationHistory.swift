import Model
import Posix
import State

/// The retained revisions of one file, or of the whole configuration.
struct ConfigurationHistory {
    struct Revision {
        /// The version of the first file, whose author, message and time are those of all.
        var version: CommittedFile
        var files: [String]
        var bytes: Int
    }

    private let state: ClusterState
    /// The `PartName` of the file, or nil for all files.
    let file: String?
    /// The revisions that changed the file or files, oldest first.
    let revisions: [Revision]

    init(_ state: ClusterState, of file: String?) {
        self.state = state
        self.file = file
        var revisions: [UInt64: Revision] = [:]
        for name in file.map({ [$0] }) ?? state.fileNames {
            for version in state.versions(of: name) {
                var revision = revisions[version.revision.number] ?? Revision(version: version, files: [], bytes: 0)
                revision.files.append(name)
                revision.bytes += version.source?.utf8.count ?? 0
                revisions[version.revision.number] = revision
            }
        }
        self.revisions = revisions.sorted { $0.key < $1.key }.map(\.value)
    }

    /// Returns the last revision up to `limit` that changed the file or files.
    func version(at limit: ConfigurationRevision) -> CommittedFile? {
        revisions.last { $0.version.revision <= limit }?.version
    }

    /// The revision against which a diff shows the last change. For a new part, that is one without it.
    var previousRevision: ConfigurationRevision? {
        if revisions.count > 1 { return revisions[revisions.count - 2].version.revision }
        guard let only = revisions.first?.version.revision, file != nil, file != PartName.main else { return nil }
        return ConfigurationRevision(only.number - 1)
    }

    /// Returns the texts at a revision by `PartName`, or throws a 404 response.
    func sources(at revision: ConfigurationRevision) throws(ParsedAdminOperation.Rejection) -> [String: String] {
        try checkExistence()
        if let sources = state.sources(at: revision, of: file) { return sources }
        let oldest = revisions.first { state.sources(at: $0.version.revision, of: file) != nil }?.version.revision
        throw ParsedAdminOperation.rejection(
            404, "revision \(revision) does not exist or is no longer kept",
            "use \(oldest ?? .none) to \(state.revision)")
    }

    func checkExistence() throws(ParsedAdminOperation.Rejection) {
        guard revisions.isEmpty else { return }
        guard let file, file != PartName.main else {
            throw ParsedAdminOperation.rejection(404, "the cluster has no configuration yet", "apply a gateway file")
        }
        throw Self.unknownPart(file)
    }

    static func unknownPart(_ name: String) -> ParsedAdminOperation.Rejection {
        ParsedAdminOperation.rejection(404, "there is no part \(name)", "see `gwnode config parts`")
    }

    /// Returns the author string under which the history records a rollback to `revision`.
    func author(_ author: String, restoring revision: ConfigurationRevision) -> String {
        "\(author)\(Self.marker(of: file))\(revision)"
    }

    /// The default target of a rollback: the revision before the one that first introduced the active text. A second
    /// rollback therefore goes further back instead of undoing the first.
    var rollbackTarget: ConfigurationRevision? {
        guard var limit = revisions.last?.version.revision else { return nil }
        while let origin = version(at: limit) {
            limit = origin.revision
            guard let restored = restoredRevision(of: origin) else { break }
            limit = restored
        }
        let active = state.sources(at: state.revision, of: file)
        return revisions.map(\.version.revision).last { revision in
            revision < limit && state.sources(at: revision, of: file).map { $0 != active } == true
        }
    }

    private static func marker(of file: String?) -> String { file.map { ", \($0) back to " } ?? ", back to " }

    /// Returns the revision that a rollback has restored. For the whole configuration, the rollback of one file counts
    /// as an ordinary change, because the other files kept their texts.
    private func restoredRevision(of version: CommittedFile) -> ConfigurationRevision? {
        let ends = [file, nil].compactMap { version.author.ranges(of: Self.marker(of: $0)).last?.upperBound }
        let restored = ends.compactMap { ConfigurationRevision(parsing: version.author[$0...]) }.first
        return restored.flatMap { $0 < version.revision ? $0 : nil }
    }
}
