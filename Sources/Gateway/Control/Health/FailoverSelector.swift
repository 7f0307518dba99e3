import Model
import Posix
import State

/// Decides which backend this node uses in each upstream with the algorithm `failover`, and which selections it proposes.
///
/// With a quorum, a node uses the backend that the leader has selected. Without one, it keeps that backend while its own
/// checks pass, and then chooses another only if exactly one is healthy, because another node may be serving too.
package struct FailoverSelector: Sendable {
    package enum Role: Equatable, Sendable {
        case leader
        case follower
        case withoutQuorum(holdsAddresses: Bool)
        /// No selection can be committed, but a quorum confirms that this node holds all virtual addresses.
        case soleHolderWithoutLog
    }

    /// A backend that this node has chosen without a quorum.
    private struct LocalChoice: Sendable {
        var address: BackendAddress
        /// The cluster's selection that the choice stands in for.
        var replaced: BackendAddress?
        /// Whether the clients of the virtual addresses were sent to this backend.
        var wasServedAlone = false
    }

    /// The backend that this node uses, by the upstream's name. An upstream without an entry has none.
    package private(set) var selected: [String: BackendAddress] = [:]
    private var upstreams: [Upstream] = []
    private var localChoices: [String: LocalChoice] = [:]
    private var outages: [String: SharedOutage] = [:]

    package init() {}

    package mutating func adopt(_ configuration: GatewayConfiguration) {
        upstreams = configuration.upstreams.filter { $0.algorithm == .failover }
        let names = Set(upstreams.map(\.name))
        localChoices = localChoices.filter { names.contains($0.key) }
        outages = outages.filter { names.contains($0.key) }
    }

    package mutating func record(_ check: EvaluatedProbeResult) { outages[check.backend.upstream]?.record(check) }

    package mutating func update(_ state: ClusterState, _ standings: BackendStandings, as role: Role, at now: Instant) {
        selected = [:]
        for upstream in upstreams {
            let agreed = state.selectedBackends[upstream.name]
            if localChoices[upstream.name]?.replaced != agreed { localChoices[upstream.name] = nil }
            let current: BackendAddress? = localChoices[upstream.name]?.address ?? agreed
            let backends: [BackendAddress: BackendStanding] = upstream.backends.reduce(into: [:]) {
                $0[$1.address] = standings.all[BackendKey(upstream: upstream.name, address: $1.address)]
            }
            // A backend that the operator has taken out is not worth waiting for.
            if let current, backends[current]?.isEnabled == true {
                outages[upstream.name, default: SharedOutage()].update(
                    backends, selected: current, in: upstream, at: now)
            } else {
                outages[upstream.name] = nil
            }
            switch role {
            case .withoutQuorum(let holdsAddresses):
                selected[upstream.name] = chooseAlone(among: backends, of: upstream, replacing: agreed, as: role)
                if holdsAddresses { localChoices[upstream.name]?.wasServedAlone = true }
            case .soleHolderWithoutLog:
                selected[upstream.name] = chooseAlone(among: backends, of: upstream, replacing: agreed, as: role)
                localChoices[upstream.name]?.wasServedAlone = true
            case .leader, .follower:
                // Once there is a quorum again, the choice of the node that served the clients must become the cluster's,
                // or they would return to the former backend. The choice of a node that was cut off is void.
                localChoices[upstream.name] = localChoices[upstream.name].flatMap { choice in
                    let key = BackendKey(upstream: upstream.name, address: choice.address)
                    let hasServed = role == .leader || choice.wasServedAlone
                    return hasServed && state.refusal(toSelect: key) == nil ? choice : nil
                }
                selected[upstream.name] = localChoices[upstream.name]?.address ?? agreed
            }
        }
    }

    private mutating func chooseAlone(
        among backends: [BackendAddress: BackendStanding], of upstream: Upstream, replacing agreed: BackendAddress?,
        as role: Role
    ) -> BackendAddress? {
        let enabled = upstream.backendsByPreference.map(\.address).filter { backends[$0]?.isEnabled == true }
        let healthy = enabled.filter { upstream.health == nil || backends[$0]?.verdict.status == .up }
        if let current = localChoices[upstream.name]?.address ?? agreed, healthy.contains(current) { return current }
        if case .withoutQuorum = role, healthy.count > 1 { return nil }
        let areChecked: Bool = upstream.health == nil || enabled.allSatisfy { backends[$0]?.own != nil }
        guard areChecked, !healthy.isEmpty, outages[upstream.name]?.defers(healthy[0]) != true else { return nil }
        localChoices[upstream.name] = healthy[0] == agreed ? nil : LocalChoice(address: healthy[0], replaced: agreed)
        return healthy[0]
    }

    /// Returns the changes to the cluster's selections that are due. Call this only with a quorum, and only if the
    /// adopted configuration is that of `state`.
    package func replacements(in state: ClusterState, isLeader: Bool) -> [BackendSelectionChange.Replacement] {
        var replacements = upstreams.compactMap { upstream -> BackendSelectionChange.Replacement? in
            let agreed = state.selectedBackends[upstream.name]
            let chosen = localChoices[upstream.name].flatMap { $0.replaced == agreed ? $0.address : nil }
            guard let next = chosen ?? (isLeader ? successor(of: agreed, in: upstream, state) : nil) else {
                return nil
            }
            return .init(upstream: upstream.name, previous: agreed, next: next)
        }
        // The heir of a selection may still wait for the addresses of its DNS names.
        let awaitsBackends: Bool = upstreams.contains { $0.backends.isEmpty && state.selectedBackends[$0.name] == nil }
        guard isLeader, !awaitsBackends else { return replacements }
        for name in Set(state.selectedBackends.keys).subtracting(upstreams.map(\.name)).sorted() {
            replacements.append(.init(upstream: name, previous: state.selectedBackends[name], next: nil))
        }
        return replacements
    }

    /// Returns the first healthy backend if `current` cannot stay, and otherwise nil.
    private func successor(of current: BackendAddress?, in upstream: Upstream, _ state: ClusterState)
        -> BackendAddress?
    {
        func isEligible(_ address: BackendAddress) -> Bool {
            state.refusal(toSelect: BackendKey(upstream: upstream.name, address: address)) == nil
        }
        func isChecked(_ address: BackendAddress) -> Bool {
            let record = state.backends[BackendKey(upstream: upstream.name, address: address)]
            return upstream.health == nil || record?.reports.isEmpty == false
        }
        // Neither their own copies of a local backend nor their firewalls let other nodes take the leader's clients from it.
        // This takes the leader's replicated verdict, which outlasts a restart.
        func servesLeader(_ address: BackendAddress) -> Bool {
            guard let record = state.backends[BackendKey(upstream: upstream.name, address: address)],
                let own = state.leader.flatMap({ record.verdict(of: $0.node) })
            else { return false }
            let isLocal: Bool = state.backendLocality.isLocal(address)
            return BackendStanding(record, own: own, in: upstream, isLocal: isLocal, isLogCurrent: true).isUsed
        }
        if let inherited = state.inheritedSelection(of: upstream.name, among: upstreams) { return inherited }
        if let current, isEligible(current) || servesLeader(current) { return nil }
        let eligible = upstream.backendsByPreference.map(\.address).filter(isEligible)
        // The first selection waits for the check of the preferred backend, so that it does not depend on timing.
        let next: BackendAddress? = (current == nil ? Array(eligible.prefix(1)) : eligible).first(where: isChecked)
        return next.flatMap { outages[upstream.name]?.defers($0) == true ? nil : $0 }
    }
}

extension Upstream {
    fileprivate var backendsByPreference: [Backend] { backends.filter { !$0.isBackup } + backends.filter(\.isBackup) }
}
