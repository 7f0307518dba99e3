/// The backends to which this node sends new requests, derived from their administrative mode and health verdicts.
package struct BackendAvailability: Equatable, Sendable {
    /// A reason to avoid sending requests to a backend.
    package enum AvoidanceReason: Equatable, Sendable, CustomStringConvertible {
        case mode(BackendMode)
        /// This node's own health checks found the backend down. The node avoids the backend regardless of what other
        /// nodes report.
        case ownVerdict(HealthVerdict)
        /// The cluster's verdict is that the backend is down, as reported by `nodes` of the nodes that check it.
        case agreedVerdict(HealthVerdict, nodes: Int, of: Int)

        package var description: String {
            switch self {
            case .mode(let mode): "it is \(mode.rawValue)"
            case .ownVerdict(let verdict): "down for this node: \(verdict.reason)"
            case .agreedVerdict(let verdict, let nodes, let all):
                "down for \(nodes) of \(all) nodes: \(verdict.reason)"
            }
        }
    }

    /// Whether this node sends requests to a backend, and if not, why.
    package enum Usability: Equatable, Sendable {
        case takesRequests
        /// The backend is tried despite the reason to avoid it, because its upstream has no better backend.
        case lastResort(AvoidanceReason)
        case takesNone(AvoidanceReason)
    }

    package private(set) var usable: Set<BackendKey> = []
    private var objections: [BackendKey: AvoidanceReason] = [:]

    /// Creates an empty value, for use before there is a configuration.
    package init() {}

    /// Computes the usable backends of a configuration.
    ///
    /// - Parameters:
    ///   - local: The verdicts of this node's own health checks.
    ///   - hasQuorum: If false, the cluster's verdicts may be stale and are ignored.
    package init(
        _ configuration: GatewayConfiguration, _ records: [BackendKey: BackendRecord],
        own: [BackendKey: HealthVerdict], hasQuorum: Bool
    ) {
        for upstream in configuration.upstreams {
            let keys = upstream.backends.map { BackendKey(upstream: upstream.name, address: $0.address) }
            for key in keys {
                objections[key] = Self.objection(
                    to: records[key] ?? BackendRecord(), own: own[key] ?? .unknown, hasQuorum: hasQuorum)
            }
            let fine = keys.filter { objections[$0] == nil }
            usable.formUnion(fine.isEmpty ? lastResorts(of: keys, records, hasQuorum) : fine)
        }
    }

    private static func objection(to record: BackendRecord, own: HealthVerdict, hasQuorum: Bool) -> AvoidanceReason? {
        guard record.mode == .enabled else { return .mode(record.mode) }
        if own.status == .down { return .ownVerdict(own) }
        guard hasQuorum else { return nil }
        let agreed = record.agreedVerdict
        guard agreed.status == .down else { return nil }
        return .agreedVerdict(
            agreed, nodes: record.reports.count { $0.verdict.status == .down }, of: record.reports.count)
    }

    /// Returns the backends to try when there is a reason to avoid every backend of an upstream. Health checks notice a
    /// recovery only seconds later, so requests act as probes instead of being rejected needlessly. A backend that
    /// responded to its check with an unexpected status is excluded, because it has declined traffic explicitly.
    private func lastResorts(
        of keys: [BackendKey], _ records: [BackendKey: BackendRecord], _ hasQuorum: Bool
    ) -> [BackendKey] {
        let silent = keys.filter { key in
            let agreed = hasQuorum ? records[key]?.agreedVerdict : nil
            return objections[key]?.isSilence == true && agreed?.isRefusal != true
        }
        // After a network outage, a node may hold the virtual addresses before its own checks succeed again, so prefer
        // the backends that other nodes reach.
        let reachedByOthers = silent.filter { hasQuorum && records[$0]?.agreedVerdict.status == .up }
        return reachedByOthers.isEmpty ? silent : reachedByOthers
    }

    /// The backends that are in use despite a reason to avoid them.
    package var doubted: Set<BackendKey> { usable.filter { objections[$0] != nil } }

    package func standing(of key: BackendKey) -> Usability {
        guard let objection = objections[key] else { return .takesRequests }
        return usable.contains(key) ? .lastResort(objection) : .takesNone(objection)
    }

    /// Returns the backends whose usability has changed, sorted by key, for reporting to the operator. A change of only
    /// the reason is not included.
    package func changes(since former: BackendAvailability) -> [(backend: BackendKey, standing: Usability)] {
        if self == former { return [] }
        return Set(objections.keys).union(former.objections.keys).sorted().compactMap { key in
            let isMentioned = usable.contains(key) || objections[key] != nil
            let isSame =
                (objections[key] == nil) == (former.objections[key] == nil)
                && usable.contains(key) == former.usable.contains(key)
            return isMentioned && !isSame ? (key, standing(of: key)) : nil
        }
    }
}

extension BackendAvailability.AvoidanceReason {
    /// Whether the backend is down because its health checks failed for a reason other than an unexpected HTTP status.
    fileprivate var isSilence: Bool {
        switch self {
        case .mode: false
        case .ownVerdict(let verdict), .agreedVerdict(let verdict, _, _): !verdict.isRefusal
        }
    }
}

extension HealthVerdict {
    /// Whether the backend is down because it responded to its health checks with an unexpected status. This relies on
    /// the wording of `ProbeResult.description`.
    fileprivate var isRefusal: Bool { status == .down && reason.hasPrefix("status ") }
}
