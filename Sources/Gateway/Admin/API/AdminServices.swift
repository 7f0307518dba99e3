import Configuration
import Model
import Posix
import Raft
import State
import TLS
import VirtualIPModel

/// What the admin API must know to admit a request.
package protocol AdminAccessServices: Sendable {
    /// The named tokens that are in effect on this node, or nil until it has read its log.
    var adminTokens: NamedAdminTokens? { get }
    func isRemoved(_ member: NodeID) -> Bool
}

/// The node operations that the admin API depends on. They are called on the admin thread or from another operation's
/// completion, and return immediately. Operations that need consensus call their completion later, exactly once, on any
/// thread.
package protocol AdminServices: AdminAccessServices {
    typealias Consistency = ReadConsistency

    func describeNode() -> NodeDocument
    /// Returns the reason why the node cannot serve clients, or nil if it is ready.
    func notReadyReason() -> String?
    func status(_ consistency: Consistency, _ completion: @escaping AdminCompletion<StatusDocument>)
    func metrics() -> NodeMetrics
    func live() -> EventStreamClusterSnapshot
    /// Asks all nodes for the requests that they have recorded.
    func requests(_ query: RequestQuery, _ completion: @escaping AdminCompletion<RequestsDocument>)
    func readState(_ consistency: Consistency, _ completion: @escaping AdminCompletion<ClusterState>)
    /// Takes a backup of the complete replicated state.
    func snapshot(_ consistency: Consistency, _ completion: @escaping AdminCompletion<SnapshotArchive>)

    /// Completes when every reachable node serves the changes that this node has committed, or after a timeout.
    func waitUntilInForce(_ completion: @escaping @Sendable (_ laggingNodes: [String]) -> Void)

    /// Validates and reviews the files, and commits them unless their `options` forbid it.
    func apply(_ upload: ConfigurationUpload, _ completion: @escaping AdminCompletion<AppliedConfiguration>)
    /// Runs work for a preview token where no other client waits for it. Returns false if too much is waiting.
    func queuePreview(_ work: @escaping @Sendable () -> Void) -> Bool
    /// Returns the files that this node serves, so that they need not be parsed again.
    func servedFiles() -> AssembledConfiguration?
    /// Returns the TLS contexts that this node serves, by the listener's name.
    func tlsServers() -> [String: TLSServerContext]
    /// Describes how the proxy would route and handle a hypothetical request, for `gwnode explain`.
    func explain(
        _ request: RequestToExplain, _ configuration: GatewayConfiguration, _ consumers: APIConsumers,
        usableBackends: (String) -> [String]
    ) -> Result<ExplanationDocument, RequestToExplainError>
    func testNotifications(_ completion: @escaping AdminCompletion<NotificationTestDocument>)
    /// Returns the events that only this node knows, because the log could not store them.
    func localEvents() -> [ClusterEventEntry]
    func purgeCache(_ change: CachePurgeChange, _ completion: @escaping AdminCompletion<Void>)

    func setMode(_ change: BackendModeChange, _ completion: @escaping AdminCompletion<Void>)
    func selectBackend(_ change: BackendSelectionChange, _ completion: @escaping AdminCompletion<Void>)
    /// Adds or renews a backend's self-registration. Completes with true if it was only renewed.
    func register(
        _ key: BackendRegistrationKey, _ registration: BackendRegistration,
        _ completion: @escaping AdminCompletion<Bool>)
    func deregister(
        _ key: BackendRegistrationKey, _ options: ReviewOptions, _ completion: @escaping AdminCompletion<Void>)

    func changeConsumer(_ change: APIConsumerChange, _ completion: @escaping AdminCompletion<Void>)
    func importConsumers(_ change: APIConsumerImport, _ completion: @escaping AdminCompletion<Void>)
    func signOut(_ change: SignOutChange, _ completion: @escaping AdminCompletion<Void>)
    func usage(of consumer: String, in quota: RateLimit) -> QuotaUsage
    func reset(
        _ quota: RateLimit, of consumer: String, by author: String, _ completion: @escaping AdminCompletion<Void>)

    /// Completes when the request is committed, not when the leader has carried it out.
    func changeMember(
        _ change: MemberChangeCommand, isForced: Bool, _ options: ReviewOptions,
        _ completion: @escaping AdminCompletion<Void>)
    func transferLeadership(_ move: LeadershipTransferRequest, _ completion: @escaping AdminCompletion<Void>)
    /// Tells this node to hold or release the virtual addresses until a majority returns.
    func orderAddresses(_ order: LoneHolderOrder, _ completion: @escaping AdminCompletion<Void>)
    /// Replaces this process with the installed binary. Completes when the new process has taken over or the upgrade
    /// has failed.
    func upgrade(_ completion: @escaping AdminCompletion<UpgradeDocument>)

    func changeAdminToken(_ change: AdminTokenChange, _ completion: @escaping AdminCompletion<Void>)
    func remoteAccess() -> RemoteAccessDocument
    func createJoinToken(
        uses: Int, lifetimeSeconds: Int, author: String, _ completion: @escaping AdminCompletion<NewJoinTokenDocument>)
    func changeTrust(_ change: TrustChange, _ completion: @escaping AdminCompletion<Void>)

    func editSecrets(_ edit: SecretEdit, by author: String, _ completion: @escaping AdminCompletion<Void>)
    /// Creates and announces a new encryption key, and completes with its ID. The leader activates it later.
    func rotateEncryptionKey(by author: String, _ completion: @escaping AdminCompletion<UInt64>)
    /// Takes a backup that includes the encryption keys.
    func exportSnapshot(
        passphrase: String, _ consistency: Consistency, _ completion: @escaping AdminCompletion<SnapshotArchive>)

    /// Completes with nil if the key does not exist.
    func readKey(
        _ key: KeyValueKey, _ consistency: Consistency, _ completion: @escaping AdminCompletion<KeyValueRecord?>)
    func listKeys(prefix: String, _ consistency: Consistency, _ completion: @escaping AdminCompletion<KeyValueListing>)
    /// Sets or deletes a key. Completes with the new revision, or with nil if there was no key to delete.
    func changeKey(_ change: KeyValueChange, _ completion: @escaping AdminCompletion<KeyValueRevision?>)
    /// Submits the key-value changes that were queued for batching. Called once all admin requests that had arrived
    /// have been handled.
    func flush()
}

package typealias AdminCompletion<Value> = @Sendable (Result<Value, AdminError>) -> Void

package enum ReadConsistency: Equatable, Sendable {
    /// The read reflects every change that was acknowledged before the request.
    case linearizable
    /// The read returns this node's local state, which may be out of date.
    case stale
}

/// The result of applying a configuration successfully.
package struct AppliedConfiguration: Sendable {
    /// The new revision, or nil after a dry run.
    package var revision: ConfigurationRevision?
    package var review: ChangeReview?
    /// Warnings about settings that are allowed but probably unintended, and about problems that existed before this
    /// change.
    package var warnings: [String]

    package init(revision: ConfigurationRevision?, review: ChangeReview? = nil, warnings: [String] = []) {
        self.review = review
        self.revision = revision
        self.warnings = warnings
    }
}

/// The reason why an admin operation failed.
package enum AdminError: Error, Sendable {
    /// The configuration is invalid. The payload has one line per problem.
    case invalid([String])
    case refused(StateCommandRefusal)
    /// The change is harmful, and the client has not confirmed it.
    case harmful(ChangeReview)
    /// The binary upgrade did not happen, for the given reason.
    case upgrade(String)
    /// The node's present state does not allow the operation, for the given reason.
    case notPossible(String)
    /// The cluster is temporarily unavailable. Nothing was changed, and a later retry may succeed.
    case unavailable(String)
    /// The operation timed out, but the change may still take effect.
    case timedOut
}
