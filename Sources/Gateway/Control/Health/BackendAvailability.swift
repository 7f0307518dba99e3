import Model
import State

/// The backends to which this node sends new requests, derived from their administrative mode and health verdicts.
package struct BackendAvailability: Equatable, Sendable {
    /// A reason to avoid sending requests to a backend.
    package enum AvoidanceReason: Equatable, Sendable, CustomStringConvertible {
        case mode(BackendAdminMode)
        /// This node's own health checks found the backend down. The node avoids the backend regardless of what other
        /// nodes report.
        case localVerdict(HealthVerdict)
        /// The cluster's combined health verdict is that the backend is down. `nodes` is the number of nodes that say
        /// so, and `of` the number that report on it.
        case clusterVerdict(HealthVerdict, nodes: Int, of: Int)
        /// The upstream uses one backend at a time, and this one is not selected.
        case standby
        /// The backend has not had its first health check, and another one has passed.
        case unchecked

        package var description: String {
            switch self {
            case .standby: "it is a standby"
            case .unchecked: "it has not been checked yet"
            case .mode(let mode): "it is \(mode.rawValue)"
            case .localVerdict(let verdict): "down for this node: \(verdict.reason)"
            case .clusterVerdict(let verdict, let nodes, let all):
                "down for \(nodes) of \(all) nodes: \(verdict.reason)"
            }
        }
    }

    /// Whether this node sends requests to a backend, and if not, why.
    package enum Usability: Equatable, Sendable {
        case available
        /// The backend is tried despite the reason to avoid it, because its upstream has no better backend.
        case lastResort(AvoidanceReason)
        case unavailable(AvoidanceReason)
    }

    package private(set) var usable: Set<BackendKey> = []
    private var avoidanceReasons: [BackendKey: AvoidanceReason] = [:]
    private(set) var locality = BackendLocality.separateMachines

    /// Creates a value with no usable backends, for use before there is a configuration.
    package init() {}

    /// Computes the usable backends of a configuration.
    ///
    /// - Parameters:
    ///   - local: The verdicts of this node's own health checks.
    ///   - hasQuorum: If false, the cluster's verdicts may be stale and are ignored.
    ///   - selected: The backend to use in each upstream with the algorithm `failover`.
    package init(
        _ configuration: GatewayConfiguration, _ records: [BackendKey: ReplicatedBackendState],
        local: [BackendKey: HealthVerdict], hasQuorum: Bool, selected: [String: BackendAddress] = [:],
        locality: BackendLocality = .separateMachines
    ) {
        self.locality = locality
        let forwarded = configuration.forwardedUpstreams
        usable.reserveCapacity(configuration.upstreams.reduce(0) { $0 + $1.backends.count })
        for upstream in configuration.upstreams {
            let keys = upstream.backends.map { BackendKey(upstream: upstream.name, address: $0.address) }
            for key in keys {
                // After a cold start, an old verdict is better than using a backend that may be down.
                let needsVerdict = upstream.health?.allowsLastResort == false && local[key] == nil
                let reason = Self.avoidanceReason(
                    to: records[key] ?? ReplicatedBackendState(), local: local[key] ?? .unknown,
                    heedsCluster: heedsCluster(on: key, hasQuorum || needsVerdict))
                // Agreement is worth more than this node's own passing check only where checks alone find a primary.
                if case .clusterVerdict(let verdict, _, _)? = reason, verdict.mayConcernOneNode,
                    local[key]?.status == .up,
                    upstream.algorithm == .failover || upstream.health?.allowsLastResort != false
                {
                    continue
                }
                if let reason { avoidanceReasons[key] = reason }
            }
            if forwarded.contains(upstream.name), upstream.algorithm != .failover,
                let check = upstream.health, check.probe != .tcp || check.port != nil
            {
                let passed = keys.filter { key in
                    local[key]?.status == .up
                        || heedsCluster(on: key, hasQuorum) && records[key]?.agreedVerdict.status == .up
                }
                avoidUnchecked(keys, hasPassed: Set(passed).contains)
            }
            let healthy = keys.filter { avoidanceReasons[$0] == nil }
            guard upstream.algorithm == .failover else {
                let needsLastResort = healthy.isEmpty && upstream.health?.allowsLastResort != false
                usable.formUnion(needsLastResort ? lastResorts(of: keys, records, hasQuorum) : healthy)
                continue
            }
            // There is no last resort here, because a backend that is down may be a former primary that accepts writes.
            for key in healthy {
                if key.address == selected[key.upstream] {
                    usable.insert(key)
                } else {
                    avoidanceReasons[key] = .standby
                }
            }
        }
    }

    /// A TCP connection is not retried once a backend has accepted it. So a new backend, which may be a replica or
    /// still starting, waits for its first check if another one can serve meanwhile.
    private mutating func avoidUnchecked(_ keys: [BackendKey], hasPassed: (BackendKey) -> Bool) {
        let candidates = keys.filter { avoidanceReasons[$0] == nil }
        guard candidates.contains(where: hasPassed) else { return }
        for key in candidates where !hasPassed(key) { avoidanceReasons[key] = .unchecked }
    }

    /// Whether the verdicts of other nodes count. They never do for a local backend, which is another server there.
    private func heedsCluster(on key: BackendKey, _ hasQuorum: Bool) -> Bool {
        hasQuorum && !locality.isLocal(key.address)
    }

    private static func avoidanceReason(to record: ReplicatedBackendState, local: HealthVerdict, heedsCluster: Bool)
        -> AvoidanceReason?
    {
        guard record.mode == .enabled else { return .mode(record.mode) }
        if local.status == .down { return .localVerdict(local) }
        guard heedsCluster else { return nil }
        let agreed = record.agreedVerdict
        guard agreed.status == .down else { return nil }
        return .clusterVerdict(
            agreed, nodes: record.reports.count { $0.verdict.status == .down }, of: record.reports.count)
    }

    /// Returns the backends to try when there is a reason to avoid every backend of an upstream. Health checks notice a
    /// recovery only seconds later, so requests act as probes instead of being rejected needlessly. A backend that
    /// responds to its checks but declines traffic is excluded.
    private func lastResorts(
        of keys: [BackendKey], _ records: [BackendKey: ReplicatedBackendState], _ hasQuorum: Bool
    ) -> [BackendKey] {
        let unresponsive = keys.filter { key in
            let agreed = heedsCluster(on: key, hasQuorum) ? records[key]?.agreedVerdict : nil
            return avoidanceReasons[key]?.isUnresponsive == true && agreed?.isDeclining != true
        }
        // After a network outage, a node may hold the virtual addresses before its own checks succeed again, so prefer
        // the backends that other nodes reach.
        let reachedByOthers = unresponsive.filter {
            heedsCluster(on: $0, hasQuorum) && records[$0]?.agreedVerdict.status == .up
        }
        return reachedByOthers.isEmpty ? unresponsive : reachedByOthers
    }

    /// The backends that are in use despite a reason to avoid them.
    package var lastResortBackends: Set<BackendKey> { usable.filter { avoidanceReasons[$0] != nil } }

    package func usability(of key: BackendKey) -> Usability {
        guard let reason = avoidanceReasons[key] else { return .available }
        return usable.contains(key) ? .lastResort(reason) : .unavailable(reason)
    }

    /// Returns the backends whose usability has changed, sorted by key, for reporting to the operator. A change of only
    /// the reason is not included.
    package func changes(since previous: BackendAvailability) -> [(backend: BackendKey, usability: Usability)] {
        if self == previous { return [] }
        return Set(avoidanceReasons.keys).union(previous.avoidanceReasons.keys).sorted().compactMap { key in
            let isConfigured = usable.contains(key) || avoidanceReasons[key] != nil
            let isUnchanged =
                (avoidanceReasons[key] == nil) == (previous.avoidanceReasons[key] == nil)
                && usable.contains(key) == previous.usable.contains(key)
                && (avoidanceReasons[key] == .unchecked) == (previous.avoidanceReasons[key] == .unchecked)
            return isConfigured && !isUnchanged ? (key, usability(of: key)) : nil
        }
    }
}

extension BackendAvailability.AvoidanceReason {
    /// Whether the backend is down because its health checks got no valid response.
    fileprivate var isUnresponsive: Bool {
        switch self {
        case .mode, .standby, .unchecked: false
        case .localVerdict(let verdict), .clusterVerdict(let verdict, _, _): verdict.isUnresponsive
        }
    }
}
