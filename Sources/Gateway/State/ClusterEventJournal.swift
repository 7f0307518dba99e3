import Model
import Posix
import Raft

/// A bounded list of the most recent cluster events, oldest first.
package struct ClusterEventJournal: Equatable, Sendable {
    package internal(set) var entries: [ClusterEventEntry] = []
    package internal(set) var nextSequence: UInt64 = 1
    /// Whether a full journal evicts from its largest event group, so that a flapping backend cannot push out an
    /// election. This is off at feature level 1, where older versions always evict the oldest entry, because equal logs
    /// must produce equal states.
    var evictsByGroup = false
    /// The rare events that frequent ones have pushed out at feature level 1. They are not part of the replicated state,
    /// so a node knows only those since the snapshot that it started from.
    private var displaced: [ClusterEventEntry] = []
    private var local: [ClusterEventEntry] = []

    package init() {}

    /// All events that this node can show, oldest first.
    package var knownEntries: [ClusterEventEntry] {
        (displaced + entries + local).sorted { left, right in left.sequence < right.sequence }
    }

    /// Returns an entry for an event that only this node knows. It repeats the latest sequence number, because a new one
    /// would make clients skip the next replicated event.
    package func localEntry(for event: ClusterEvent, at time: WallTime) -> ClusterEventEntry {
        ClusterEventEntry(sequence: nextSequence - 1, at: time, event: event)
    }

    /// Returns a copy for display that also has these results of `localEntry`.
    package func including(_ localEntries: [ClusterEventEntry]) -> ClusterEventJournal {
        var journal = self
        journal.local = localEntries
        return journal
    }

    package static func == (left: Self, right: Self) -> Bool {
        left.entries == right.entries && left.nextSequence == right.nextSequence
            && left.evictsByGroup == right.evictsByGroup
    }

    mutating func append(_ event: ClusterEvent, at time: WallTime) {
        if entries.count == ClusterState.Limit.journal { evict() }
        entries.append(ClusterEventEntry(sequence: nextSequence, at: time, event: event))
        nextSequence += 1
    }

    private mutating func evict() {
        let evicted = entries.remove(at: evictionIndex)
        guard !evictsByGroup, evicted.event.group == .nodes || evicted.event.group == .configuration else { return }
        if displaced.count == ClusterState.Limit.journal / 2 { displaced.removeFirst() }
        displaced.append(evicted)
    }

    /// The index of the event to evict from the full journal: the oldest of the most numerous category if
    /// `evictsByGroup` is set, and the oldest overall otherwise.
    private var evictionIndex: Int {
        guard evictsByGroup else { return 0 }
        // One command can report the health of a thousand backends, so this runs often enough to avoid hashing.
        var counts = [Int](repeating: 0, count: ClusterEvent.Group.allCases.count)
        for index in entries.indices { counts[entries[index].event.group.rawValue] += 1 }
        let largestCount = counts.max()
        return entries.firstIndex { counts[$0.event.group.rawValue] == largestCount } ?? 0
    }

    /// The latest name of each node that the events introduce.
    package var nodeNames: [NodeID: String] {
        var names: [NodeID: String] = [:]
        for entry in knownEntries {
            if case .memberDescribed(let node, let name, _) = entry.event { names[node] = name }
            if case .memberAdded(let node, let name, _) = entry.event { names[node] = name }
        }
        return names
    }

    /// Returns the changes of settings, credentials and members from `sequence` on, for the log. Events that their own
    /// subsystem logs are left out.
    package func changesToLog(from sequence: UInt64) -> [ClusterEventEntry] {
        entries.filter { $0.sequence >= sequence && $0.event.needsLogLine }
    }
}

package struct ClusterEventEntry: Equatable, Sendable {
    /// Increases by one with every event in the cluster's lifetime, so that a client can request the events after a
    /// given one.
    package var sequence: UInt64
    /// The time of the event by the proposer's wall clock.
    package var at: WallTime
    package var event: ClusterEvent
}

package enum ClusterEvent: Equatable, Sendable, CustomStringConvertible {
    case leaderElected(NodeID, term: Term)
    case virtualAddressesTaken(by: NodeID, term: Term)
    case virtualAddressesReleased(term: Term)
    case configurationApplied(ConfigurationRevision, author: String)
    /// A revision of a configuration with parts. `files` lists the names of the files that it changed.
    case filesApplied(ConfigurationRevision, files: String, author: String)
    case backendModeChanged(BackendKey, BackendAdminMode, author: String)
    /// The cluster's combined health verdict for the backend changed.
    case backendHealthChanged(BackendKey, HealthVerdict)
    /// A `failover` upstream uses this backend from now on. There is no author if the cluster decided by itself.
    case backendSelected(BackendKey, author: String?)
    case memberDescribed(NodeID, name: String, version: String)
    case memberAdded(NodeID, name: String, author: String)
    case memberPromoted(NodeID, author: String)
    case memberDemoted(NodeID, author: String)
    case memberRemoved(NodeID, author: String)
    case memberDrained(NodeID, author: String)
    case memberUndrained(NodeID, author: String)
    case nodeCrashed(NodeID, summary: String)
    case problemChanged(ProblemChange.Kind, ClusterProblem)
    case trustChanged(TrustEvent)
    case leadershipTransferRequested(to: NodeID?, author: String)
    case backendRegistered(BackendKey, id: String)
    case backendDeregistered(BackendKey, id: String)
    case registrationExpired(BackendKey, id: String)
    /// A backend DNS name now resolves to different addresses.
    case nameResolved(BackendDNSNameKey, addresses: Int, new: Int, gone: Int)
    case endpointsChanged(KubernetesBackendKey, endpoints: Int, new: Int, gone: Int)
    /// The leader lent the virtual address to the given node, which holds it for as long as the leader keeps renewing
    /// the loan.
    case addressLent(IPAddress, to: NodeID)
    /// A lent virtual address returned to the leader.
    case addressReturned(IPAddress)
    case scalingDecided(String, desired: Int, number: UInt64)
    case scalingHookEnded(String, number: UInt64, ScalingHookResult)
    case levelRaised(FeatureLevel, author: String)
    case consumerChanged(String, ConsumerChangeKind, author: String)
    case adminTokenCreated(String, AdminGrant, author: String)
    case adminTokenRevoked(String, author: String)
    case cachePurged(String, author: String)
    case secretChanged(SecretEventKind, String, author: String)
    case certificateIssued(String)
    case certificateFailed(String, reason: String)

    /// A category of cluster events that occur at a similar rate and that operators look for together. A full journal
    /// can evict from its largest category, so that frequent events do not push out rare ones.
    enum Group: Int, CaseIterable {
        case nodes, configuration, backends, scaling, problems
    }

    var group: Group {
        switch self {
        case .leaderElected, .virtualAddressesTaken, .virtualAddressesReleased, .memberDescribed, .memberAdded,
            .memberPromoted, .memberDemoted, .memberRemoved, .memberDrained, .memberUndrained,
            .leadershipTransferRequested,
            .addressLent,
            .addressReturned, .levelRaised:
            .nodes
        case .configurationApplied, .backendModeChanged, .consumerChanged, .cachePurged, .certificateIssued,
            .certificateFailed:
            .configuration
        case .backendHealthChanged, .backendRegistered, .backendDeregistered, .registrationExpired, .nameResolved:
            .backends
        case .secretChanged: .configuration
        case .trustChanged, .nodeCrashed: .nodes
        case .problemChanged: .problems
        case .filesApplied: .configuration
        case .backendSelected, .endpointsChanged: .backends
        case .scalingDecided, .scalingHookEnded: .scaling
        case .adminTokenCreated, .adminTokenRevoked: .configuration
        }
    }

    /// The stable, machine-readable name of the event type.
    package var kind: String {
        switch self {
        case .leaderElected: "leader-elected"
        case .virtualAddressesTaken: "virtual-addresses-taken"
        case .virtualAddressesReleased: "virtual-addresses-released"
        case .configurationApplied, .filesApplied: "configuration-applied"
        case .backendModeChanged: "backend-mode-changed"
        case .backendHealthChanged: "backend-health-changed"
        case .backendSelected: "backend-selected"
        case .memberDescribed: "member-described"
        case .memberAdded: "member-added"
        case .memberPromoted: "member-promoted"
        case .memberDemoted: "member-demoted"
        case .memberRemoved: "member-removed"
        case .memberDrained: "member-drained"
        case .memberUndrained: "member-undrained"
        case .nodeCrashed: "node-crashed"
        case .problemChanged(.started, _): "problem-started"
        case .problemChanged(.worsened, _): "problem-worsened"
        case .problemChanged(.improved, _), .problemChanged(.narrowed, _): "problem-improved"
        case .problemChanged(.ended, _): "problem-ended"
        case .trustChanged(let event): event.kind
        case .leadershipTransferRequested: "leadership-move-wanted"
        case .backendRegistered: "backend-registered"
        case .backendDeregistered: "backend-deregistered"
        case .registrationExpired: "registration-expired"
        case .nameResolved: "name-resolved"
        case .endpointsChanged: "endpoints-changed"
        case .addressLent: "virtual-address-lent"
        case .addressReturned: "virtual-address-returned"
        case .scalingDecided: "scaling-decided"
        case .levelRaised: "feature-level-raised"
        case .consumerChanged: "consumer-changed"
        case .adminTokenCreated: "token-created"
        case .adminTokenRevoked: "token-revoked"
        case .cachePurged: "cache-purged"
        case .secretChanged(let kind, _, _): kind.rawValue
        case .certificateIssued: "certificate-issued"
        case .certificateFailed: "certificate-failed"
        case .scalingHookEnded(_, _, let result): result.hasSucceeded ? "scaling-hook-ended" : "scaling-hook-failed"
        }
    }

    package var description: String { text { "node \($0)" } }

    /// Describes the event, with `nodeName` for the nodes that it mentions.
    package func text(nodeName: (NodeID) -> String) -> String {
        switch self {
        case .leaderElected(let node, let term): "\(nodeName(node)) was elected leader for term \(term)"
        case .virtualAddressesTaken(let node, let term):
            "\(nodeName(node)) took over the virtual addresses in term \(term)"
        case .virtualAddressesReleased(let term): "virtual addresses released in term \(term)"
        case .configurationApplied(let revision, let author): "configuration \(revision) applied by \(author)"
        case .filesApplied(let revision, let files, let author):
            "configuration \(revision) (\(files)) applied by \(author)"
        case .backendModeChanged(let backend, let mode, let author): "backend \(backend) \(mode.rawValue) by \(author)"
        case .backendSelected(let backend, let author): "backend \(backend) selected by \(author ?? "the cluster")"
        case .backendHealthChanged(let backend, let verdict):
            "backend \(backend) \(verdict.status.rawValue): \(verdict.reason)"
        case .memberDescribed(let node, let name, let version): "node \(node) is \(name), version \(version)"
        case .memberAdded(let node, let name, let author): "node \(node) (\(name)) added by \(author)"
        case .memberPromoted(let node, let author): "\(nodeName(node)) promoted to voter by \(author)"
        case .memberDemoted(let node, let author): "\(nodeName(node)) demoted to learner by \(author)"
        case .memberRemoved(let node, let author): "\(nodeName(node)) removed by \(author)"
        case .memberDrained(let node, let author): "\(nodeName(node)) drained by \(author)"
        case .memberUndrained(let node, let author): "\(nodeName(node)) undrained by \(author)"
        case .nodeCrashed(let node, let summary): "on \(nodeName(node)), \(summary)"
        case .problemChanged(let kind, let problem): "problem \(kind.rawValue): \(problem.summary)"
        case .trustChanged(let event): event.description
        case .backendRegistered(let backend, let id): "backend \(backend) registered as \(id)"
        case .backendDeregistered(let backend, let id): "backend \(backend) deregistered (\(id))"
        case .registrationExpired(let backend, let id):
            "backend \(backend) removed: registration \(id) expired"
        case .nameResolved(let name, let addresses, let new, let gone):
            "\(name) has \(counted(addresses, "address", plural: "addresses")), \(new) new, \(gone) gone"
        case .endpointsChanged(let service, let endpoints, let new, let gone):
            "\(service) has \(counted(endpoints, "endpoint")), \(new) new, \(gone) gone"
        case .addressLent(let address, let node): "virtual address \(address) moved to \(nodeName(node))"
        case .addressReturned(let address): "virtual address \(address) moved back to the leader"
        case .scalingDecided(let upstream, let desired, let number):
            "upstream \(upstream) needs \(desired) backends, decision \(number)"
        case .scalingHookEnded(let upstream, let number, let result):
            "scaling hook of upstream \(upstream), decision \(number): \(result.text)"
        case .consumerChanged(let name, let event, let author): "consumer \(name) \(event.text) by \(author)"
        case .adminTokenCreated(let name, let grant, let author): "token \(name) (\(grant)) created by \(author)"
        case .adminTokenRevoked(let name, let author): "token \(name) revoked by \(author)"
        case .cachePurged(let target, let author): "\(target) purged from the caches by \(author)"
        case .secretChanged(let kind, let name, let author): kind.text(name, author: author)
        case .certificateIssued(let name): "new certificate for \(name)"
        case .certificateFailed(let name, let reason): "no new certificate for \(name): \(reason)"
        case .levelRaised(let level, let author):
            "feature level raised to \(level.rawValue) by \(author)"
        case .leadershipTransferRequested(let node, let author):
            "leadership transfer to \(node.map(nodeName) ?? "another node") requested by \(author)"
        }
    }
}

extension ClusterEvent {
    /// The event's subject if it happens without an operator and may repeat without end, and nil otherwise.
    package var repeatingSubject: String? {
        switch self {
        case .backendHealthChanged(let backend, _): "backend \(backend)"
        case .backendRegistered(let backend, _), .backendDeregistered(let backend, _),
            .registrationExpired(let backend, _):
            "registration \(backend)"
        case .nameResolved(let name, _, _, _): "name \(name)"
        case .endpointsChanged(let service, _, _, _): "\(service)"
        case .certificateFailed(let name, _): "certificate \(name)"
        case .nodeCrashed(let node, _): "crashes of node \(node)"
        case .problemChanged(_, let problem): "problem \(problem.subject)"
        case _: nil
        }
    }

    fileprivate var needsLogLine: Bool {
        switch self {
        case .leaderElected, .virtualAddressesTaken, .virtualAddressesReleased, .addressLent, .addressReturned,
            .memberDescribed, .configurationApplied, .certificateIssued, .certificateFailed, .nodeCrashed:
            false
        case _: group != .backends && group != .scaling && group != .problems
        }
    }
}
