import Posix

extension StatusSources {
    /// The status of each certificate that the cluster obtains through ACME, or nil if there are none.
    var certificateDocuments: [StatusDocument.Certificate]? {
        let wanted = configuration?.managedNames() ?? []
        if wanted.isEmpty { return nil }
        return wanted.map { wanted in
            let entry = state.certificates.entries[wanted.name]
            let failure = state.certificates.failures[wanted.name]
            return StatusDocument.Certificate(
                name: wanted.name, expiresAt: entry.map { Self.text($0.endSeconds) },
                renewsAt: entry.map { Self.text($0.renewalSeconds) }, problem: failure?.reason, help: failure?.help,
                retriesAt: failure?.nextAt.description)
        }
    }

    private static func text(_ seconds: Int64) -> String {
        WallTime(millisecondsSince1970: seconds * 1000).description
    }
}
