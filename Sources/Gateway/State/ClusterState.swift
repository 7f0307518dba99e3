import Model
import Posix
import Raft
import VirtualIPModel

/// The replicated state of the gateway: its configuration, backends, members and leader.
///
/// This is a value type whose `apply` depends only on the state and the command, so equal logs produce equal states.
package struct ClusterState: Equatable, Sendable {
    /// The active main file, or nil until the first one is applied.
    package internal(set) var configuration: CommittedConfiguration?
    /// The previous configurations, oldest first, which are retained for rollback.
    package internal(set) var history: [CommittedConfiguration] = []
    package internal(set) var parts = ConfigurationParts()
    /// The records of exactly those backends that are in the active configuration, have registered themselves, or come
    /// from DNS names or Kubernetes.
    package internal(set) var backends: [BackendKey: ReplicatedBackendState] = [:]
    /// The backend in use in each upstream with the algorithm `failover`, by the upstream's name.
    package internal(set) var selectedBackends: [String: BackendAddress] = [:]
    package internal(set) var removedSettings = RemovedBackendSettings()
    package internal(set) var registrations = BackendRegistrations()
    package internal(set) var resolvedBackends = ResolvedBackends()
    package internal(set) var kubernetesEndpoints = KubernetesEndpoints()
    package internal(set) var consumers = APIConsumers()
    package internal(set) var signOuts = SignOuts()
    package internal(set) var adminTokens = NamedAdminTokens()
    package internal(set) var cachePurges = CachePurgeHistory()
    package internal(set) var issuerKeys = ReplicatedJWTIssuerKeys()
    package internal(set) var certificates = ReplicatedACMEState()
    package internal(set) var secrets = ReplicatedSecrets()
    /// The version that each stored certificate has replaced. It is kept from `StoredCertificate.restoreLevel`.
    package internal(set) var previousCertificates: [String: StoredCertificate] = [:]
    package internal(set) var scaling = ScalingDecisionRecords()
    package internal(set) var leader: LeaderRecord?
    package internal(set) var virtualAddressHolder: VirtualAddressHolderRecord?
    /// The virtual addresses that the leader has lent to other nodes, if addresses are spread over the cluster.
    package internal(set) var loans = VirtualIPLoanTable()
    package internal(set) var members: [NodeID: MemberRecord] = [:]
    package internal(set) var desiredRoles: [NodeID: DesiredMemberRole] = [:]
    /// The members that should lead or hold virtual addresses only if no other member can.
    package internal(set) var drained: Set<NodeID> = []
    /// The members of `drained` that wait for their last connection instead of ending the rest after `moveTimeout`.
    package internal(set) var drainedWithoutTimeout: Set<NodeID> = []
    package internal(set) var trust = ClusterTrust()
    package internal(set) var ticketKeys = ReplicatedSessionTicketKeys()
    /// The cluster-wide secret for sticky sessions, or nil until the leader has stored one.
    package internal(set) var stickySecret: String?
    package internal(set) var journal = ClusterEventJournal()
    package internal(set) var problems: ProblemHistory = ProblemHistory()
    /// The cluster's feature level, which determines the formats that all members can read.
    package internal(set) var level = FeatureLevel.released

    package init() {}

    package enum Limit {
        package static let history = 20
        /// The maximum total size of the configuration texts in the history.
        package static let historyBytes = 12 << 20
        /// The maximum total size of the configuration history while the cluster is below `FeatureLevel.second`, where
        /// configuration texts are limited to a smaller size.
        package static let legacyHistoryBytes = 4 << 20
        package static let members = 64
        /// The maximum number of removed node IDs that are remembered to prevent their reuse.
        package static let removedMembers = 4096
        package static let journal = 256
    }

    /// The revision of the active configuration, or `ConfigurationRevision.none` before the first.
    package var revision: ConfigurationRevision { max(configuration?.revision ?? .none, parts.revision) }

    /// The stored tolerance is 1 s both for a file that says so and for one without the key, so the caller must tell.
    package func pauseTolerance(isOmittedFromFile: Bool) -> Nanoseconds {
        guard let stored = configuration?.pauseTolerance else { return .zero }
        let usesDefault = isOmittedFromFile && level >= .fifth && stored == GatewayConfiguration.legacyPauseTolerance
        return usesDefault ? GatewayConfiguration.defaultPauseTolerance : stored
    }
}

/// A configuration that the cluster agreed on.
package struct CommittedConfiguration: Equatable, Sendable {
    package var revision: ConfigurationRevision
    /// The configuration's JSON5 text as the operator wrote it.
    package var source: String
    package var virtualAddresses: [IPAddress]
    /// Whether the virtual addresses are spread over the nodes instead of all being held by the leader.
    package var spreadsAddresses: Bool
    /// Whether an address has `needs` or `prefer`, so that the leader may lend it.
    package var hasAddressRules = false
    package var pauseTolerance: Nanoseconds
    package var author: String
    /// The operator's description of the configuration change, or an empty string if none was given.
    package var message: String
    package var at: WallTime

    package init(
        revision: ConfigurationRevision, source: String, virtualAddresses: [IPAddress], spreadsAddresses: Bool = false,
        pauseTolerance: Nanoseconds = GatewayConfiguration.legacyPauseTolerance,
        author: String, message: String = "", at: WallTime
    ) {
        self.revision = revision
        self.source = source
        self.virtualAddresses = virtualAddresses
        self.spreadsAddresses = spreadsAddresses
        self.pauseTolerance = pauseTolerance
        self.author = author
        self.message = message
        self.at = at
    }
}
