import Model

/// One node's assessment of a backend. Routing, the selection of a primary, the closing of sessions and the status all
/// read this. Whatever all nodes must decide alike reads only `ReplicatedBackendState`.
package struct BackendStanding: Sendable {
    /// Whose verdict counts.
    package enum Source: Equatable, Sendable {
        case node
        case cluster(down: Int, of: Int)
    }

    package enum Use: Equatable, Sendable {
        case regular
        /// The backend is down, but is tried because its upstream has no better one.
        case lastResort
        /// The upstream uses one backend at a time, and this one is not selected.
        case standby
        /// The backend has not had its first health check, and another one has passed.
        case unchecked
        case down
        case withdrawn(BackendAdminMode)
    }

    /// What becomes of the backend's TCP connections and WebSockets.
    package enum Sessions: Sendable {
        case kept
        /// Their clients would only reconnect to this backend, which may merely be too slow for its checks.
        case keptAsLastResort
        /// Each stays open while the backend's kernel answers on it.
        case closedUnlessAlive
        case closed
    }

    /// This node's verdict, or nil before its first one.
    package let own: HealthVerdict?
    /// The majority's verdict. It is nil if that may be stale, or concerns other servers, as for a local backend.
    package let shared: HealthVerdict?
    package let isLogCurrent: Bool
    package let source: Source
    package let verdict: HealthVerdict
    package var use: Use
    package var sessions: Sessions = .kept

    /// Judges a backend by itself. `BackendStandings` then refines `use` and `sessions` with regard to the others.
    package init(
        _ record: ReplicatedBackendState, own: HealthVerdict?, in upstream: Upstream, isLocal: Bool, isLogCurrent: Bool
    ) {
        let agreed: HealthVerdict = isLocal ? .unknown : record.agreedVerdict
        let isStrict: Bool = upstream.health?.allowsLastResort == false
        // Agreement is worth more than this node's own passing check only where checks alone find a primary.
        let mayOutvote: Bool = agreed.cause?.mayConcernOneNode == true && (upstream.algorithm == .failover || !isStrict)
        let followsCluster: Bool =
            switch own?.status {
            case .down: false
            case .up: isLogCurrent && agreed.status == .down && !mayOutvote
            case .unknown: isLogCurrent
            // After a cold start, an old verdict is better than using a backend that may be down.
            case nil: isLogCurrent || isStrict && agreed.status == .down
            }
        (self.own, self.isLogCurrent) = (own, isLogCurrent)
        shared = isLogCurrent && !isLocal ? agreed : nil
        let down: Int = record.reports.count { $0.verdict.status == .down }
        source = followsCluster ? .cluster(down: down, of: record.reports.count) : .node
        verdict = followsCluster ? agreed : own ?? .unknown
        use = record.mode != .enabled ? .withdrawn(record.mode) : verdict.status == .down ? .down : .regular
    }

    package var isUsed: Bool { use == .regular || use == .lastResort }

    package var isEnabled: Bool { use != .withdrawn(.draining) && use != .withdrawn(.disabled) }

    /// Says in the log why the backend is withdrawn or down.
    package var explanation: String {
        switch (use, source) {
        case (.withdrawn(let mode), _): "it is \(mode.rawValue)"
        case (_, .node): "down for this node: \(verdict.reason)"
        case (_, .cluster(let down, let all)): "down for \(down) of \(all) nodes: \(verdict.reason)"
        }
    }
}
