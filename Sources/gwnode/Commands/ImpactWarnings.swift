import Gateway

/// Predicts from the current cluster status how a change would affect clients.
package enum ImpactWarnings {
    /// Returns a warning for each of `upstreams` in which `address` is the last usable backend.
    package static func taking(_ address: String, off upstreams: [String], in status: StatusDocument) -> [String] {
        status.upstreams.filter { upstreams.contains($0.name) }.compactMap { upstream in
            func isUsable(_ backend: StatusDocument.Backend) -> Bool {
                backend.healthy && backend.mode == BackendMode.enabled.rawValue
            }
            guard upstream.backends.contains(where: { $0.address == address && isUsable($0) }),
                !upstream.backends.contains(where: { $0.address != address && isUsable($0) })
            else { return nil }
            return "\(upstream.name) has no other active backend: its clients will get 503"
        }
    }

    /// Returns a warning if the cluster could not tolerate another failure after this voter is removed.
    package static func removing(_ member: StatusDocument.Node, from status: StatusDocument) -> [String] {
        guard member.member == .voter else { return [] }
        let left = status.nodes.filter { $0.id != member.id && $0.member == .voter && $0.transition != .leaving }
        let spare = left.count(where: \.alive) - (left.count / 2 + 1)
        guard spare < 1, !left.isEmpty else { return [] }
        let names = left.map(\.name).joined(separator: ", ")
        return [
            left.count == 1
                ? "\(names) will be the only node: if it fails, clients get no response"
                : "\(left.count) voters remain (\(names)): if one more fails, there is no quorum, and no node holds "
                    + "the virtual addresses"
        ]
    }
}
