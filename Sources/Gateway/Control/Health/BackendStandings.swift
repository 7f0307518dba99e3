import Model
import State

/// The standing of every configured backend on this node.
package struct BackendStandings: Sendable {
    package private(set) var all: [BackendKey: BackendStanding] = [:]
    /// The backends that get new requests.
    package private(set) var usable: Set<BackendKey> = []
    /// The backend to use in each upstream with the algorithm `failover`.
    package private(set) var selected: [String: BackendAddress] = [:]

    package init() {}

    /// - Parameter own: The verdicts of this node's health checks.
    package init(
        _ configuration: GatewayConfiguration, _ records: [BackendKey: ReplicatedBackendState],
        own: [BackendKey: HealthVerdict], isLogCurrent: Bool, selected: [String: BackendAddress] = [:],
        locality: BackendLocality = .separateMachines, after previous: BackendStandings = BackendStandings()
    ) {
        self.selected = selected
        all.reserveCapacity(previous.all.count)
        usable.reserveCapacity(previous.all.count)
        let forwarded: Set<String> = configuration.forwardedUpstreams
        for upstream in configuration.upstreams {
            let keys: [BackendKey] = upstream.backends.map { BackendKey(upstream: upstream.name, address: $0.address) }
            var standings: [BackendStanding] = keys.map { key in
                BackendStanding(
                    records[key] ?? ReplicatedBackendState(), own: own[key], in: upstream,
                    isLocal: locality.isLocal(key.address), isLogCurrent: isLogCurrent)
            }
            // A backend of a `failover` upstream that is down may be a former primary that accepts writes.
            if upstream.algorithm != .failover {
                if forwarded.contains(upstream.name) { Self.avoidUnchecked(&standings, in: upstream) }
                if upstream.health?.allowsLastResort != false { Self.addLastResorts(&standings) }
            }
            for (key, var standing) in zip(keys, standings) {
                if upstream.algorithm == .failover, standing.use == .regular, selected[key.upstream] != key.address {
                    standing.use = .standby
                }
                // An election must neither restart the delay nor close the sessions of a last resort again.
                let wasLost: Bool =
                    !isLogCurrent && [.closed, .closedUnlessAlive].contains(previous.all[key]?.sessions)
                standing.sessions = sessions(
                    of: key, standing, in: upstream, followsOwn: wasLost || locality.isLocal(key.address))
                all[key] = standing
                if standing.isUsed { usable.insert(key) }
            }
        }
    }

    /// A TCP connection is not retried once a backend has accepted it. So a new backend, which may be a replica or
    /// still starting, waits for its first check if another one can serve meanwhile.
    private static func avoidUnchecked(_ standings: inout [BackendStanding], in upstream: Upstream) {
        guard let check = upstream.health, check.probe != .tcp || check.port != nil,
            standings.contains(where: { $0.use == .regular && $0.verdict.status == .up })
        else { return }
        for index in standings.indices where standings[index].use == .regular {
            if standings[index].verdict.status != .up { standings[index].use = .unchecked }
        }
    }

    /// Health checks notice a recovery only seconds later, so while all backends are down, requests act as probes
    /// instead of being rejected needlessly. A backend that responds to its checks but declines traffic is excluded.
    private static func addLastResorts(_ standings: inout [BackendStanding]) {
        if standings.contains(where: \.isUsed) { return }
        let unresponsive: [Int] = standings.indices.filter {
            standings[$0].use == .down && standings[$0].verdict.isUnresponsive
                && standings[$0].shared?.isDeclining != true
        }
        // After a network outage, a node may hold the virtual addresses before its own checks succeed again, so prefer
        // the backends that other nodes reach.
        let reachedByOthers: [Int] = unresponsive.filter { standings[$0].shared?.status == .up }
        for index in reachedByOthers.isEmpty ? unresponsive : reachedByOthers { standings[index].use = .lastResort }
    }

    /// One node's checks may be wrong, so closing sessions takes the majority's verdict too, unless `followsOwn` is set.
    private func sessions(of key: BackendKey, _ standing: BackendStanding, in upstream: Upstream, followsOwn: Bool)
        -> BackendStanding.Sessions
    {
        if isReplaced(key) || standing.use == .withdrawn(.disabled) { return .closed }
        guard standing.verdict.status == .down, let cause = (followsOwn ? standing.own : standing.shared)?.cause
        else { return .kept }
        if upstream.tunnelClosing != nil { return .closed }
        if standing.use == .lastResort { return .keptAsLastResort }
        let mayServe: Bool = upstream.mayServeSessions(despite: cause)
        // Until a standby is selected, the clients of a primary have nowhere else to go.
        if selected[key.upstream] != nil, !followsOwn, mayServe || cause.isUnresponsive { return .kept }
        return mayServe ? .closedUnlessAlive : .closed
    }

    /// A drained primary counts too, or its clients would keep writing to it beside its successor.
    func isReplaced(_ key: BackendKey) -> Bool { selected[key.upstream] ?? key.address != key.address }

    package var lastResortBackends: Set<BackendKey> { usable.filter { all[$0]?.use == .lastResort } }

    /// Returns the backends that have been lost, have recovered or have become a last resort, sorted by key.
    package func changes(since previous: BackendStandings) -> [(key: BackendKey, value: BackendStanding)] {
        all.filter { key, standing in
            switch (previous.all[key]?.use, standing.use) {
            case (.lastResort, .regular), (.down, .regular), (.withdrawn, .regular): true
            case (_, .regular), (_, .standby), (_, .unchecked): false
            case (let before, .lastResort): before != .lastResort
            case (.standby, _), (.down, _), (.withdrawn, _): false
            default: true
            }
        }.sorted { $0.key < $1.key }
    }
}

extension Upstream {
    /// A full backlog, a limit on clients and a graceful stop affect only new connections.
    fileprivate func mayServeSessions(despite cause: FailureCause) -> Bool {
        guard let health, health.port == nil else { return false }
        return switch cause {
        case .refused, .full, .stopping: true
        case .silent, .other: toleratesLoad && health.probe == .tcp
        case .declined: false
        }
    }
}
