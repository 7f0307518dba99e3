import Admin
import Model
import State

/// Predicts from the current cluster status how a change would affect clients.
package enum ClientDisruptionWarnings {
    /// Returns a warning for each of `upstreams` in which `address` is the last usable backend.
    package static func removingBackend(_ address: String, from upstreams: [String], in status: StatusDocument)
        -> [String]
    {
        status.upstreams.filter { upstreams.contains($0.name) }.compactMap { upstream in
            func isUsable(_ backend: StatusDocument.Backend) -> Bool {
                backend.healthy && backend.mode == BackendAdminMode.enabled.rawValue
            }
            guard upstream.backends.contains(where: { $0.address == address && isUsable($0) }),
                !upstream.backends.contains(where: { $0.address != address && isUsable($0) })
            else { return nil }
            return "\(upstream.name) has no other active backend: its clients will get \(status.refusal(by: upstream))"
        }
    }

    /// Returns a warning if the cluster could not tolerate another failure after this voter is removed.
    package static func removingMember(_ member: StatusDocument.Node, from status: StatusDocument) -> [String] {
        guard member.member == .voter else { return [] }
        let remaining = status.nodes.filter { $0.id != member.id && $0.member == .voter && $0.transition != .leaving }
        let tolerableFailures = remaining.count(where: \.alive) - (remaining.count / 2 + 1)
        guard tolerableFailures < 1, !remaining.isEmpty else { return [] }
        let names = remaining.map(\.name).joined(separator: ", ")
        return [
            remaining.count == 1
                ? "\(names) will be the only node: if it fails, clients get no response"
                : "\(remaining.count) voters remain (\(names)): if one more fails, there is no quorum, and "
                    + (status.anycast == true ? "changes are refused" : "no node holds the virtual addresses")
        ]
    }
}
