import Admin

/// Compares successive cluster statuses and describes each change in one line.
struct DemoEventReporter {
    private var last: StatusDocument?

    mutating func lines(for status: StatusDocument) -> [String] {
        // Ignore a cluster status that is older than the previous one. It can come from a node that has just restarted.
        if let last, status.term < last.term || status.revision < last.revision { return [] }
        defer { last = status }
        guard let last else { return [] }
        return leadership(last, status) + virtualAddresses(last, status) + nodes(last, status)
            + backends(last, status) + configuration(last, status)
    }

    private func leadership(_ old: StatusDocument, _ new: StatusDocument) -> [String] {
        guard old.leader != new.leader || old.term != new.term else { return [] }
        guard let leader = new.leader else { return new.quorum || !old.quorum ? [] : ["no quorum: there is no leader"] }
        let pid = new.nodes.first { $0.id == leader }?.pid.map { " (pid \($0))" } ?? ""
        return ["elected: \(name(leader, new))\(pid) leads term \(new.term)"]
    }

    private func virtualAddresses(_ old: StatusDocument, _ new: StatusDocument) -> [String] {
        new.virtualAddresses.compactMap { address in
            let before = old.virtualAddresses.first { $0.address == address.address }?.holder
            guard before != address.holder else { return nil }
            guard let holder = address.holder else { return "VIP withdrawn: no node holds \(address.address)" }
            return "VIP moved: \(name(holder, new)) holds \(address.address)"
        }
    }

    private func nodes(_ old: StatusDocument, _ new: StatusDocument) -> [String] {
        new.nodes.compactMap { node in
            let before = old.nodes.first { $0.id == node.id }
            guard let before, before.alive != node.alive else { return nil }
            return node.alive ? "node back: \(node.name) (pid \(node.pid ?? 0))" : "node lost: \(node.name)"
        }
    }

    /// Reports backend health and mode changes. A demo backend belongs to several upstreams, whose health checks do not
    /// all notice at once, so it counts as down while any upstream reports it down.
    private func backends(_ old: StatusDocument, _ new: StatusDocument) -> [String] {
        let (downBefore, downNow) = (downBackends(old), downBackends(new))
        let down = downNow.filter { downBefore[$0.key] == nil }.sorted { $0.key < $1.key }
        let up = downBefore.keys.filter { downNow[$0] == nil }.sorted()
        return down.map { "backend down: \($0.key) (\($0.value))" } + up.map { "backend up: \($0)" } + modes(old, new)
    }

    /// Returns the unhealthy backends as a map from address to reason.
    private func downBackends(_ status: StatusDocument) -> [String: String] {
        let down = status.upstreams.flatMap(\.backends).filter { !$0.healthy }
        return Dictionary(down.map { ($0.address, $0.reason) }) { first, _ in first }
    }

    private func modes(_ old: StatusDocument, _ new: StatusDocument) -> [String] {
        var upstreams: [String: [String]] = [:]
        for upstream in new.upstreams {
            let known = old.upstreams.first { $0.name == upstream.name }?.backends ?? []
            for backend in upstream.backends {
                let before = known.first { $0.address == backend.address }
                guard let before, before.mode != backend.mode else { continue }
                upstreams["backend \(backend.mode): \(backend.address)", default: []].append(upstream.name)
            }
        }
        return upstreams.sorted { $0.key < $1.key }.map { "\($0.key) in \($0.value.joined(separator: ", "))" }
    }

    private func configuration(_ old: StatusDocument, _ new: StatusDocument) -> [String] {
        old.revision == new.revision ? [] : ["configuration: revision \(new.revision) is in force"]
    }

    private func name(_ id: UInt64, _ status: StatusDocument) -> String {
        status.nodes.first { $0.id == id }?.name ?? "node \(id)"
    }
}
