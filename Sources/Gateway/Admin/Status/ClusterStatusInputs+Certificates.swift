import Model
import Posix
import State

extension ClusterStatusInputs {
    /// The status of each certificate that the cluster obtains through ACME, or nil if there are none.
    var certificateDocuments: [StatusDocument.Certificate]? {
        let managed = configuration?.managedNames() ?? []
        if managed.isEmpty { return nil }
        return managed.map { managed in
            let entry = state.certificates.entries[managed.name]
            let failure = state.certificates.failures[managed.name]
            return StatusDocument.Certificate(
                name: managed.name, apex: managed.identifiers.dropFirst().first,
                expiresAt: entry.map { Self.timestamp($0.notAfterSeconds) },
                renewsAt: entry.map { Self.timestamp($0.renewalSeconds) }, problem: failure?.reason,
                help: failure?.help,
                retriesAt: failure?.retryAt.description)
        }
    }

    private static func timestamp(_ seconds: Int64) -> String {
        WallTime(millisecondsSince1970: seconds * 1000).description
    }
}
