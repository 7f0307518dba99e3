import Model
import Posix
import Raft
import State
import VirtualIPModel

/// The response body of `GET /v1/status` and the output of `gwnode status --format json`. Existing keys are stable
/// across versions, but new ones may be added.
package struct StatusDocument: Codable, Equatable, Sendable {
    package var cluster: String
    package var term: UInt64
    /// The ID of the leader, as far as the responding node knows.
    @NullIfAbsent package var leader: UInt64?
    /// Whether the cluster can commit changes, as far as the responding node can tell.
    package var quorum: Bool
    /// Whether this is the responding node's local view, which may be out of date. This is true if a stale read was
    /// requested or no quorum confirmed the read.
    package var stale: Bool
    /// The revision of the gateway configuration, or 0 if none has been applied yet.
    package var revision: UInt64
    package var virtualAddresses: [VirtualAddress]
    package var nodes: [Node]
    package var upstreams: [Upstream]
    /// The cluster's problems, most severe first.
    package var problems: [ProblemDocument] = []
    /// The number of problems that did not fit into `problems`. Absent if all did.
    package var omittedProblems: Int?
    /// The cluster's feature level, which determines the formats that all members can read.
    package var featureLevel: Int?
    /// The members that may still run an earlier release, each with its version. Absent if there are none.
    package var olderMembers: [String]?
    /// The certificates that the cluster obtains through ACME. Absent if there are none.
    package var certificates: [Certificate]?
    /// `hold` if a node may hold the virtual addresses without a quorum. Absent with the default, `release`.
    package var withoutQuorum: String?
    /// True if every fit node holds every virtual address. Absent otherwise.
    package var anycast: Bool?
    /// The listeners with `forwardTo`. Absent if there are none.
    package var tcpListeners: [TCPListener]?
    /// It is derived from the rest of the document, and therefore set last.
    package var failover: Failover?
    /// Absent while the leader's lease is short.
    package var longLease: LongLeaseStatus?
    /// The certificates and revocation lists of which the nodes have different versions. Absent if there are none.
    package var differingFiles: [DifferingFile]?
    package var readiness: [Readiness] = []

    package struct Certificate: Codable, Equatable, Sendable {
        package var name: String
        /// The apex that the certificate of a wildcard covers too. Absent if there is none.
        package var apex: String?
        /// The certificate's expiry time, or null until it has been issued.
        @NullIfAbsent package var expiresAt: String?
        @NullIfAbsent package var renewsAt: String?
        /// The reason why the last attempt to obtain the certificate failed. Absent if it succeeded.
        package var problem: String?
        /// A hint on how the operator can fix `problem`.
        package var help: String?
        package var retriesAt: String?
        /// The expiry time of a certificate for the same name in the listener's `certificates`. Absent if there is none.
        package var listedUntil: String?
        /// True while the name awaits its first certificate on a listener with `redirectCertifiedTo`. Otherwise absent.
        package var servedOverHTTP: Bool?
    }

    package struct VirtualAddress: Codable, Equatable, Sendable {
        package var address: String
        /// The ID of the node that currently holds this virtual address, or null if none does. With anycast, it is
        /// one of `holders`.
        @NullIfAbsent package var holder: UInt64?
        /// The IDs of all nodes that hold this virtual address. Absent without anycast.
        package var holders: [UInt64]?
        /// The upstreams that must be healthy from the holder. Absent if there are none.
        package var needs: [String]?
        /// Those of them that are down there. Absent if there are none.
        package var unmetNeeds: [String]?
        /// The IDs of the running nodes that meet all needs. Absent without `needs`.
        package var readyNodes: [UInt64]?
        /// True if only a node that meets the needs may hold the address. Absent otherwise.
        package var exclusive: Bool?
        /// The name of the node to which the address returns. Absent if there is none.
        package var prefer: String?
        /// With `claimFirst`, the ID of the node that keeps the address while it has no holder. Absent otherwise.
        package var remainsOn: UInt64?

        package var allHolders: [UInt64] { holders ?? holder.map { [$0] } ?? [] }
    }

    package struct Node: Codable, Equatable, Sendable {
        package var id: UInt64
        package var name: String
        package var member: MemberDirectory.VotingRole
        /// The pending membership change of this node: `joining`, `demoting` or `leaving`.
        @NullIfAbsent package var transition: MemberDirectory.Transition?
        /// Whether the node is drained, so that it leads or holds virtual addresses only if no other node can.
        package var drained: Bool
        package var role: NodeRole
        package var alive: Bool
        /// The node's Raft term from the last status report that the responding node received from it, or null if it
        /// never received one.
        @NullIfAbsent package var term: UInt64?
        @NullIfAbsent package var commitIndex: UInt64?
        @NullIfAbsent package var appliedIndex: UInt64?
        /// The number of entries that the cluster has committed and this node has not applied yet.
        @NullIfAbsent package var trailing: UInt64?
        /// The mechanism that stops the node from using the virtual addresses after its lease on them expires:
        /// `kernel`, `guard` (a separate process) or `lease` (the node's own timer).
        @NullIfAbsent package var fence: String?
        /// The separate guard process that adds and removes this node's virtual addresses, if any. An in-place upgrade
        /// does not replace that process, so its version may be older than the node's.
        package var `guard`: GuardPIDAndVersion?
        /// The node's I/O engine: `io_uring` or `epoll`.
        @NullIfAbsent package var engine: String?
        /// The problems with the node's certificate and key files.
        package var problems: [String]
        /// Counts of the client connections that have migrated to or from this node since it started.
        @NullIfAbsent package var movedConnections: MigratedConnectionCounts?
        @NullIfAbsent package var rebuiltConnections: RebuiltConnectionCounts?
        package var raft: String
        package var admin: String
        @NullIfAbsent package var pid: Int32?
        @NullIfAbsent package var version: String?
        /// The highest feature level that the node's version supports. Absent while unknown.
        package var featureLevel: Int?
        /// False if the node's virtual address provider is `none`. Absent while unknown.
        package var canHoldAddresses: Bool?
        /// True if the node only votes and serves no clients. Absent otherwise.
        package var witness: Bool?
        /// The time since which the node has held virtual addresses without a quorum. Absent unless it does.
        package var holdsAloneSince: String?
        /// Absent if the node is unreachable or has a provider without forwarding.
        package var forwarding: Forwarding?
        /// Absent unless the node is drained and reachable.
        package var drain: Drain?
        /// Why the node could not serve all clients if it held the virtual addresses. Absent if it could, or if
        /// all gateways fail the same few requests.
        package var cannotServe: String?
        /// Why the node could not vote in time. Absent if it could.
        package var cannotVote: String?
        /// The node's conditions, most severe first. Absent if the node is unreachable.
        package var conditions: [NodeCondition]?
        /// The result of the other nodes' probes: `open`, `blocked` or `unknown`. Absent if the node is unreachable.
        package var clientPorts: String?
        /// Why the node would not hold the virtual addresses without a quorum, despite `withoutQuorum`. Absent otherwise.
        package var cannotHoldAlone: String?
        /// The `timing` in the node's file. Absent if the node is unreachable.
        package var timing: String?
        /// How far the node's clock is ahead of the responding node's. Absent if they are within 10 s of each other.
        package var clockOffsetSeconds: Int?
        /// The IDs of the members that the node has not heard for several seconds. Absent if the node is unreachable,
        /// has just started.
        package var cannotReach: [UInt64]?
        /// The command that helps if the node is refused, or cut off from the responding node alone. Absent otherwise.
        package var remedy: String?
        /// Absent if the node is unreachable.
        package var load: NodeLoad?
        /// The path of the node file, as last reported. Absent while unknown.
        package var nodeFile: String?
        /// The leadership transfers that the node has given up since its start. Absent if there are none.
        package var failedTransfers: UInt64?
        /// True in the demo, which restarts a node that has ended. Absent otherwise.
        package var restartsByItself: Bool?
    }

    package struct Upstream: Codable, Equatable, Sendable {
        package var name: String
        package var algorithm: String
        package var backends: [Backend]
        /// The requests that are queued for this upstream. Absent if there are none.
        package var queue: Queue?
        /// The autoscaling status. Absent if the upstream has no scaling policy.
        package var scaling: Scaling?
        /// Whether any route uses this upstream.
        package var routed: Bool
        /// True if only splits use this upstream, all with the weight 0. Absent otherwise.
        package var zeroWeight: Bool?
        /// True if no client needs a backend of this upstream, because it gets no requests or scales to zero. Absent
        /// otherwise.
        package var dispensable: Bool?
        /// The DNS names among the upstream's backends. Absent if there are none.
        package var names: [Name]?
        /// The Kubernetes Services among the upstream's backends. Absent if there are none.
        package var kubernetes: [KubernetesService]?
        /// The address from which tunnels connect to the backends. Absent if it is the node's own.
        package var sourceAddress: String?
    }

    package struct KubernetesService: Codable, Equatable, Sendable {
        /// The Service as `namespace/service:port`.
        package var service: String
        /// The number of its endpoints that the cluster has agreed to use, or null until the API has listed them.
        @NullIfAbsent package var endpoints: Int?
    }

    /// The resolution status of a DNS name that is configured as a backend of an upstream.
    package struct Name: Codable, Equatable, Sendable {
        package var name: String
        /// The backend addresses that this DNS name resolves to.
        package var addresses: [String]
        /// The time since the last successful DNS response, or null before the first.
        @NullIfAbsent package var ageSeconds: Int?
        /// The reason why the last lookup returned no addresses. Absent if it succeeded.
        package var problem: String?
    }

    /// The requests that are queued because an upstream is at its concurrency limit.
    package struct Queue: Codable, Equatable, Sendable {
        /// The number of queued requests, summed over all live nodes.
        package var waiting: Int
        /// A human-readable description of the nodes at which requests are queued and the limit that they have hit.
        package var reason: String
    }

    package struct Scaling: Codable, Equatable, Sendable {
        package var minimum: Int
        package var maximum: Int
        /// The desired number of backends that the cluster has agreed on, or null before the first decision.
        @NullIfAbsent package var desired: Int?
        /// The sequence number of this upstream's latest autoscaling decision. All upstreams share one sequence.
        @NullIfAbsent package var decision: UInt64?
        @NullIfAbsent package var decidedAt: String?
        /// The result of the operator's scaling hook for the latest autoscaling decision, or null until the hook has
        /// run.
        @NullIfAbsent package var hook: String?
        /// True if that run of the hook has failed. Absent otherwise.
        package var hookFailed: Bool?
    }

    package struct Backend: Codable, Equatable, Sendable {
        package var address: String
        package var weight: Int
        /// The backend's administrative mode: `enabled`, `draining` or `disabled`.
        package var mode: String
        package var healthy: Bool
        /// The number of in-flight requests to this backend, summed over all live nodes.
        package var activeRequests: Int
        /// The reason why the backend is considered healthy or unhealthy.
        package var reason: String
        /// The name under which the backend registered itself. Absent for a configured backend.
        package var registration: String?
        /// Whether the upstream uses this backend. Absent unless its algorithm is `failover`.
        package var selected: Bool?
        /// True if the backend counts as down, but serves clients because there is no better one. Absent otherwise.
        package var lastResort: Bool?
        /// The running nodes whose checks fail although the backend is healthy. Absent if there are none.
        package var downOn: [UInt64]?
        /// The node that writes the document derives a problem from this, so it is not encoded.
        var isBusy: Bool = false

        private enum CodingKeys: CodingKey {
            case address, weight, mode, healthy, activeRequests, reason, registration, selected, lastResort, downOn
        }
    }

    package var eligibility: LeaderEligibility {
        var capabilities: [NodeID: NodeCapabilities] = [:]
        for node in nodes {
            guard let level = node.featureLevel else { continue }
            capabilities[NodeID(node.id)] = NodeCapabilities(
                newestLevel: level, canHoldAddresses: node.canHoldAddresses, isWitness: node.witness == true)
        }
        return LeaderEligibility(capabilities, hasAddresses: !virtualAddresses.isEmpty)
    }

    package func isWitness(_ node: Node) -> Bool { eligibility.witnesses.contains(NodeID(node.id)) }
}

/// A node's Raft role as the admin API reports it.
package enum NodeRole: String, Codable, Hashable, Sendable, CaseIterable {
    case leader
    case follower
    case candidate
    /// No status report has arrived from the node within `ClusterStatusInputs.reportTimeout`.
    case unreachable
}

extension StatusDocument.Backend {
    /// Whether this is a standby of a `failover` upstream that responds to its checks but declines traffic, as the
    /// replica of a database does. That is no problem.
    package var isDecliningStandby: Bool {
        selected == false && !healthy && HealthVerdict(.down, reason: reason).isDeclining
    }
}

extension StatusDocument.Upstream {
    /// Whether autoscaling wants no backend, which lasts only until the next request.
    var isScaledToZero: Bool { scaling?.minimum == 0 && (scaling?.desired ?? backends.count) == 0 }

    /// Whether this is a `failover` upstream that has usable backends, but uses none of them.
    var lacksSelection: Bool {
        backends.contains(where: \.isUsable) && !backends.contains { $0.isUsable && $0.selected != false }
    }
}
