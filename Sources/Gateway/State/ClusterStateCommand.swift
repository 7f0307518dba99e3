import Model
import Posix
import Raft
import VirtualIPModel

/// A change to the cluster state, as replicated in the Raft log. Timestamps come from the proposer's wall clock and are
/// informational.
package enum ClusterStateCommand: Equatable, Sendable {
    case applyConfiguration(ConfigurationChange)
    case applyFiles(ConfigurationFilesChange)
    case setBackendMode(BackendModeChange)
    case selectBackend(BackendSelectionChange)
    case reportHealth(HealthReportChange)
    case leaderElected(LeaderRecord)
    case virtualAddressesMoved(VirtualAddressHolderRecord)
    case describeMember(MemberRecord, at: WallTime)
    /// Removes all health reports from these nodes, because the nodes are gone.
    case removeHealthReports(of: [NodeID], at: WallTime)
    case changeMember(MemberChangeCommand)
    case changeTrust(TrustChange)
    /// Deletes the records of removed members once they have left the Raft membership.
    case cleanUpMembers([NodeID], at: WallTime)
    /// Requests a leadership transfer. Only the leader of the term in which the entry was appended acts on it.
    case transferLeadership(LeadershipTransferRequest)
    case register(BackendRegistrationChange)
    case deregister(BackendRegistrationRemoval)
    /// Removes the backend registrations with these serial numbers, which were not renewed in time.
    case expireRegistrations([UInt64], at: WallTime)
    /// Adds the key that encrypts TLS session tickets from now on.
    case rotateTicketKeys(ReplicatedSessionTicketKeys.Entry)
    /// Sets the sticky session secret for upstreams that do not configure their own. Only the first such command takes
    /// effect.
    case setStickySecret(String, at: WallTime)
    case decideScaling(ScalingDecisionCommand)
    case acknowledgeScaling(ScalingHookResultCommand)
    case changeLoan(VirtualIPLoanChange)
    case changeResolvedBackends(ResolvedBackendsChange)
    case changeKubernetesEndpoints(KubernetesEndpointsChange)
    case changeConsumer(APIConsumerChange)
    case signOut(SignOutChange)
    case importConsumers(APIConsumerImport)
    case changeAdminToken(AdminTokenChange)
    case purgeCache(CachePurgeChange)
    case changeCertificates(ACMEStateChange)
    case changeSecrets(SecretChange)
    case changeIssuerKeys(JWTIssuerKeysChange)
    case recordCrash(NodeCrash)
    case updateProblems(ProblemHistory.Update)
    /// Raises the cluster's feature level, which determines the formats that all members must be able to read. The
    /// level never decreases.
    case raiseLevel(FeatureLevel, author: String, at: WallTime)
    /// A command that is refused unless the precondition holds. It must not be conditional itself.
    indirect case conditional(ClusterStateCommand, on: CommandPrecondition)

    /// Upper bounds on the contents of one command. A command that exceeds them is refused before it enters the log.
    package enum Limit {
        package static let sourceBytes = JSON5Parser.Limit.bytes
        /// The maximum size of a configuration text while the cluster is at feature level 1, the format that older
        /// versions read.
        package static let legacySourceBytes = 1 << 20
        /// The maximum size of the operator's description of a configuration change.
        package static let messageBytes = 1024
        package static let addressBytes = 512
        package static let secretBytes = 128
        package static let healthChanges = 10_000
        package static let nodes = 64
    }
}

/// A new gateway configuration, which the proposing node has fully parsed and validated.
///
/// The command also carries everything that the state machine needs from the text. Applying it therefore needs no
/// parser, and nodes of different versions cannot diverge.
package struct ConfigurationChange: Equatable, Sendable {
    /// The configuration's JSON5 text as the operator wrote it, comments included.
    package var source: String
    package var backends: [BackendKey]
    package var virtualAddresses: [IPAddress]
    /// Whether the virtual addresses are spread over the nodes instead of all being held by the leader.
    package var spreadsAddresses: Bool
    /// Whether an address has `needs` or `prefer`, so that the leader may lend it.
    package var hasAddressRules = false
    package var pauseTolerance: Nanoseconds
    /// The configuration revision that this change must replace (compare-and-swap), or nil to replace any.
    /// `ConfigurationRevision.none` requires that there is no configuration yet.
    package var expectedRevision: ConfigurationRevision?
    /// The revision to which a rollback returns, so that its modes and selections are restored too.
    package var restoredRevision: ConfigurationRevision?
    /// The admin API client that requested the change, for the configuration history. Truncated to
    /// `GatewayLimits.nameBytes`.
    package var author: String
    /// The operator's description of the change, for the configuration history. Truncated to
    /// `ClusterStateCommand.Limit.messageBytes`.
    package var message: String
    package var at: WallTime

    package init(
        source: String, backends: [BackendKey], virtualAddresses: [IPAddress], spreadsAddresses: Bool = false,
        pauseTolerance: Nanoseconds = GatewayConfiguration.legacyPauseTolerance,
        expectedRevision: ConfigurationRevision?, author: String, message: String = "", at: WallTime
    ) {
        self.source = source
        self.backends = backends
        self.virtualAddresses = virtualAddresses
        self.spreadsAddresses = spreadsAddresses
        self.pauseTolerance = pauseTolerance
        self.expectedRevision = expectedRevision
        self.author = author.truncated(toBytes: GatewayLimits.nameBytes)
        self.message = message.truncated(toBytes: ClusterStateCommand.Limit.messageBytes)
        self.at = at
    }

    /// The lowest feature level whose format can represent the change.
    var requiredLevel: FeatureLevel {
        if restoredRevision != nil { return RemovedBackendSettings.level }
        let hasAddressSettings: Bool = pauseTolerance != GatewayConfiguration.legacyPauseTolerance || hasAddressRules
        if hasAddressSettings || virtualAddresses.count > legacyMaxVirtualAddresses { return .fourth }
        if backends.contains(where: \.address.isUnix) { return .third }
        return message.isEmpty && source.utf8.count <= ClusterStateCommand.Limit.legacySourceBytes ? .released : .second
    }

    /// Creates the change that applies `configuration`, which was parsed from `source`.
    package init(
        source: String, configuration: GatewayConfiguration, expectedRevision: ConfigurationRevision?, author: String,
        message: String = "", at: WallTime
    ) {
        self.init(
            source: source, backends: configuration.backendKeys, virtualAddresses: configuration.virtualAddresses,
            spreadsAddresses: configuration.spreadsAddresses,
            pauseTolerance: configuration.pauseTolerance ?? GatewayConfiguration.legacyPauseTolerance,
            expectedRevision: expectedRevision, author: author, message: message, at: at)
        hasAddressRules = !configuration.addressRules.isEmpty
    }
}

package struct BackendModeChange: Equatable, Sendable {
    package var backend: BackendKey
    package var mode: BackendAdminMode
    /// Whether the change is refused if it would leave the upstream without a usable backend. This needs level 5.
    package var sparesLastBackend: Bool = false
    package var author: String
    package var at: WallTime

    package init(backend: BackendKey, mode: BackendAdminMode, author: String, at: WallTime) {
        self.backend = backend
        self.mode = mode
        self.author = author.truncated(toBytes: GatewayLimits.nameBytes)
        self.at = at
    }
}

/// The changes to one node's backend health verdicts. A status of `unknown` withdraws the node's earlier report.
package struct HealthReportChange: Equatable, Sendable {
    package struct Change: Equatable, Sendable {
        package var backend: BackendKey
        package var verdict: HealthVerdict

        package init(_ backend: BackendKey, _ verdict: HealthVerdict) {
            self.backend = backend
            self.verdict = verdict
        }
    }

    package var node: NodeID
    package var changes: [Change]
    package var at: WallTime

    package init(node: NodeID, changes: [Change], at: WallTime) {
        self.node = node
        self.changes = changes
        self.at = at
    }
}

/// The leader of a term, as announced by that leader.
package struct LeaderRecord: Equatable, Sendable {
    package var node: NodeID
    package var term: Term
    package var at: WallTime

    package init(node: NodeID, term: Term, at: WallTime) {
        self.node = node
        self.term = term
        self.at = at
    }
}

/// The holder of the virtual addresses, as announced by that holder. This record is informational, and only the lease
/// decides who may hold them.
package struct VirtualAddressHolderRecord: Equatable, Sendable {
    /// The node that holds the virtual addresses, or nil if they were released.
    package var holder: NodeID?
    package var term: Term
    package var at: WallTime

    package init(holder: NodeID?, term: Term, at: WallTime) {
        self.holder = holder
        self.term = term
        self.at = at
    }
}

/// The name, addresses and version that a member has announced for itself.
package struct MemberRecord: Equatable, Sendable {
    package var id: NodeID
    package var name: String
    package var raft: String
    package var admin: String
    package var version: String

    package init(id: NodeID, name: String, raft: String, admin: String, version: String) {
        self.id = id
        self.name = name
        self.raft = raft
        self.admin = admin
        self.version = version
    }
}

extension GatewayConfiguration {
    /// The keys of all backends of all upstreams, sorted.
    package var backendKeys: [BackendKey] {
        upstreams.flatMap { upstream in
            upstream.backends.map { BackendKey(upstream: upstream.name, address: $0.address) }
        }.sorted()
    }
}
