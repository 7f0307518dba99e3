import Model
import Posix
import Raft
import State

/// The rules for changes that are not in the gateway file.
extension ChangeReview {
    mutating func judge(setting backend: BackendKey, to mode: BackendAdminMode, _ status: StatusDocument) {
        let address = backend.address.description
        guard let upstream = status.upstreams.first(where: { $0.name == backend.upstream }),
            upstream.backends.contains(where: { $0.address == address })
        else { return }
        effects.append("sets \(backend) to \(mode.rawValue)")
        if upstream.dispensable == true { return }
        if mode != .enabled, upstream.backends.filter(\.isUsable).map(\.address) == [address] {
            dangers.append(
                "\(upstream.name) has no other active backend: its clients will get \(status.refusal(by: upstream))")
        } else if mode != .enabled, upstream.backends.contains(where: { $0.address == address && $0.selected == true })
        {
            harms.append("\(upstream.name) has selected \(address): its connections will go to a standby")
        }
    }

    mutating func judge(
        deregistering key: BackendRegistrationKey, _ state: ClusterState, _ configuration: GatewayConfiguration?
    ) {
        guard let entry = state.registrations.entries[key] else { return }
        let backend = BackendKey(upstream: key.upstream, address: .tcp(entry.registration.address))
        effects.append("removes backend \(backend.address) from \(key.upstream)")
        let scalesToZero: Bool = configuration?.upstreams.first { $0.name == key.upstream }?.scaling?.minimum == 0
        if !scalesToZero, state.isLastUsable(backend) {
            harms.append("\(key.upstream) has no other active backend: its clients will not be served")
        }
    }

    mutating func judge(
        _ change: APIConsumerChange.Change, of name: String, _ consumer: APIConsumer?,
        _ configuration: GatewayConfiguration?
    ) {
        guard let consumer else {
            if case .put = change { effects.append("adds consumer \(name)") }
            return
        }
        let credentials = consumer.keys.count + (consumer.password == nil ? 0 : 1)
        let lockOut = "this revokes the last credential of \(name): its requests will get 401"
        switch change {
        case .put(let groups): judge(groups: Versions(consumer.groups, groups), of: name, configuration)
        case .remove:
            effects.append("removes consumer \(name)")
            if credentials > 0 {
                harms.append("this deletes \(counted(credentials, "credential")) of \(name), which cannot be restored")
            }
        case .removeKey(let id) where consumer.keys.contains(where: { $0.id == id }):
            effects.append("revokes key \(id) of \(name)")
            if credentials == 1 { harms.append(lockOut) }
        case .removePassword where consumer.password != nil:
            effects.append("removes the password of \(name)")
            if credentials == 1 { harms.append(lockOut) }
        case .addKey, .setPassword, .removeKey, .removePassword: break
        }
    }

    private mutating func judge(groups: Versions<[String]>, of name: String, _ configuration: GatewayConfiguration?) {
        effects += groups.added.map { "puts \(name) into group \($0)" }
        effects += groups.removed.map { "takes \(name) out of group \($0)" }
        if effects.isEmpty { effects.append("keeps the groups of \(name)") }
        if groups.removed.isEmpty { return }
        let entries = groups.map { names in Set(ConsumerSelector.entries(selecting: name, in: names)) }
        let losesRoute = (configuration?.routes ?? []).contains { route in
            route.behavior.accessLists.contains { lists in
                !entries.old.isDisjoint(with: lists.consumers) && entries.new.isDisjoint(with: lists.consumers)
            }
        }
        if losesRoute || groups.new.isEmpty {
            harms.append(
                "this takes \(name) out of \(listing(groups.removed)): it loses the access and limits of these groups")
        }
    }

    mutating func judge(draining node: StatusDocument.Node, _ status: StatusDocument) {
        effects.append("drains \(node.name)")
        harms += status.addresses(dependingOn: node.id).prefix(3).map { address in
            "no other node meets the needs of \(address.address): \(node.name) keeps it until one does"
        }
        guard node.alive else { return }
        let after = ClusterAvailability(status).switchingOff(node.id)
        let endsQuorum = node.member == .voter && !after.hasQuorum && status.withoutQuorum == nil
        guard endsQuorum || after.servers.isEmpty else { return }
        let absent = status.nodes.filter { $0.id != node.id && (!$0.alive || $0.drained) }.map { other in
            "\(other.name) is \(other.alive ? "drained" : "down")"
        }
        let loss = endsQuorum ? "end the quorum" : "leave no node that serves clients"
        // A repeated drain only changes how long the node waits for its connections.
        report(
            "switching \(node.name) off would \(loss)" + (absent.isEmpty ? "" : ": \(listing(absent))"),
            isDanger: status.quorum && !node.drained)
    }

    mutating func judge(removing node: StatusDocument.Node, _ status: StatusDocument) {
        effects.append("removes \(node.name) from the cluster")
        let isNeeded: Bool = status.quorum && ClusterAvailability(status).refusal(of: .remove(NodeID(node.id))) != nil
        for harm in Self.lostFaultTolerance(without: node, status) { report(harm, isDanger: isNeeded) }
        if node.alive, let owned = node.ownedConnectionsText {
            harms.append(
                "\(owned); the removal cuts them after 10 s, and `gwnode node drain \(node.name)` does not")
        }
        let stranded = status.virtualAddresses.filter { $0.needs != nil && $0.readyNodes == [node.id] }
        dangers += stranded.prefix(3).map {
            "no other node meets the needs of \($0.address): its clients will not be served"
        }
    }

    private static func lostFaultTolerance(without member: StatusDocument.Node, _ status: StatusDocument) -> [String] {
        let after = ClusterAvailability(status).removing(member.id)
        guard member.member == .voter, !after.voters.isEmpty else { return [] }
        let names = after.voters.map(\.name).joined(separator: ", ")
        if !after.hasQuorum { return ["too few of the remaining voters (\(names)) are running for a quorum"] }
        if after.servers.isEmpty { return ["no node will serve clients"] }
        if after.voters.count == 1 { return ["\(names) will be the only node: if it fails, clients get no response"] }
        let critical = after.singlePointsOfFailure
        if after.spareVoters > 0 {
            return critical.map { "\($0.name) will be the only gateway: if it fails, clients get no response" }
        }
        return [
            "\(after.voters.count) voters remain (\(names)): if one more fails, there is no quorum, and "
                + (critical.isEmpty ? "changes are refused" : "no node holds the virtual addresses")
        ]
    }
}
