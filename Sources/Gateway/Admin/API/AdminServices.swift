import Posix
import Raft

/// What the admin API needs of the node. All calls come from the control thread and return at once; what takes
/// agreement of the cluster completes later, exactly once, on any thread.
package struct AdminServices: Sendable {
    package var status: @Sendable (Consistency, @escaping Completion<StatusDocument>) -> Void
    package var node: @Sendable () -> NodeDocument
    /// Nil when the node can serve clients, else why not.
    package var unreadiness: @Sendable () -> String?
    package var metrics: @Sendable () -> NodeMetrics
    package var live: @Sendable () -> LiveView
    package var readState: @Sendable (Consistency, @escaping Completion<ClusterState>) -> Void
    /// Reads a configuration's text; the lines are the validator's, none when it is good.
    package var validate: @Sendable (_ source: String, _ name: String) -> [String]
    package var apply: @Sendable (ConfigurationUpload, @escaping Completion<AppliedConfiguration>) -> Void
    package var setMode: @Sendable (BackendKey, BackendMode, _ author: String, @escaping Completion<Void>) -> Void
    /// Completes when the cluster has agreed on the wish, not when it is fulfilled.
    package var changeMember: @Sendable (MemberChange, @escaping Completion<Void>) -> Void
    package var moveLeadership: @Sendable (LeadershipMove, @escaping Completion<Void>) -> Void
    /// Lets the installed program take the place of this process; completes when it has, or could not.
    package var upgrade: @Sendable (@escaping Completion<UpgradeDocument>) -> Void
    package var keys: Keys
    package var registrations: Registering
    package var changeConsumer: @Sendable (ConsumerChange, @escaping Completion<Void>) -> Void
    package var purgeCache: @Sendable (CachePurgeChange, @escaping Completion<Void>) -> Void
    /// All that the nodes agree on, for a backup.
    package var snapshot: @Sendable (Consistency, @escaping Completion<SnapshotArchive>) -> Void
    /// All requests that had arrived have been handed over: what of them was held back to be done together is begun.
    package var begin: @Sendable () -> Void

    /// Backends that register themselves.
    package struct Registering: Sendable {
        /// Completes with whether it was there already and is renewed.
        package var put: @Sendable (RegistrationKey, Registration, @escaping Completion<Bool>) -> Void
        package var remove: @Sendable (RegistrationKey, @escaping Completion<Void>) -> Void

        package init(
            put: @escaping @Sendable (RegistrationKey, Registration, @escaping Completion<Bool>) -> Void,
            remove: @escaping @Sendable (RegistrationKey, @escaping Completion<Void>) -> Void
        ) {
            self.put = put
            self.remove = remove
        }
    }

    /// The key space beside the configuration.
    package struct Keys: Sendable {
        /// Nil when there is no such key.
        package var read: @Sendable (KeyName, Consistency, @escaping Completion<KeyRecord?>) -> Void
        /// The keys that begin with a prefix.
        package var list: @Sendable (_ prefix: String, Consistency, @escaping Completion<KeyListing>) -> Void
        /// Completes with the revision that the change is, nil where there was no key to delete.
        package var change: @Sendable (KeyChange, @escaping Completion<KeyRevision?>) -> Void

        package init(
            read: @escaping @Sendable (KeyName, Consistency, @escaping Completion<KeyRecord?>) -> Void,
            list: @escaping @Sendable (_ prefix: String, Consistency, @escaping Completion<KeyListing>) -> Void,
            change: @escaping @Sendable (KeyChange, @escaping Completion<KeyRevision?>) -> Void
        ) {
            self.read = read
            self.list = list
            self.change = change
        }
    }

    package typealias Completion<Value> = @Sendable (Result<Value, AdminFailure>) -> Void

    package enum Consistency: Equatable, Sendable {
        /// At least as new as every change acknowledged before the request.
        case linearizable
        /// What this node has, which may be old.
        case stale
    }

    package init(
        status: @escaping @Sendable (Consistency, @escaping Completion<StatusDocument>) -> Void,
        node: @escaping @Sendable () -> NodeDocument,
        unreadiness: @escaping @Sendable () -> String?,
        metrics: @escaping @Sendable () -> NodeMetrics,
        live: @escaping @Sendable () -> LiveView,
        readState: @escaping @Sendable (Consistency, @escaping Completion<ClusterState>) -> Void,
        validate: @escaping @Sendable (_ source: String, _ name: String) -> [String],
        apply: @escaping @Sendable (ConfigurationUpload, @escaping Completion<AppliedConfiguration>) -> Void,
        setMode: @escaping @Sendable (BackendKey, BackendMode, String, @escaping Completion<Void>) -> Void,
        changeMember: @escaping @Sendable (MemberChange, @escaping Completion<Void>) -> Void,
        moveLeadership: @escaping @Sendable (LeadershipMove, @escaping Completion<Void>) -> Void,
        upgrade: @escaping @Sendable (@escaping Completion<UpgradeDocument>) -> Void,
        keys: Keys, registrations: Registering,
        changeConsumer: @escaping @Sendable (ConsumerChange, @escaping Completion<Void>) -> Void,
        purgeCache: @escaping @Sendable (CachePurgeChange, @escaping Completion<Void>) -> Void,
        snapshot: @escaping @Sendable (Consistency, @escaping Completion<SnapshotArchive>) -> Void,
        begin: @escaping @Sendable () -> Void
    ) {
        self.status = status
        self.node = node
        self.unreadiness = unreadiness
        self.metrics = metrics
        self.live = live
        self.readState = readState
        self.validate = validate
        self.apply = apply
        self.setMode = setMode
        self.changeMember = changeMember
        self.moveLeadership = moveLeadership
        self.upgrade = upgrade
        self.keys = keys
        self.registrations = registrations
        self.changeConsumer = changeConsumer
        self.purgeCache = purgeCache
        self.snapshot = snapshot
        self.begin = begin
    }
}

/// A configuration that someone wants to be in force.
package struct ConfigurationUpload: Sendable {
    package var source: String
    /// The file's name for the validator's lines.
    package var name: String
    /// The revision that it replaces, nil for any.
    package var expectedRevision: Revision?
    package var author: String
    /// Why, in the operator's words.
    package var message: String
    /// False for a text that was in force before: what it was served with then is no mistake of this change.
    package var isNew: Bool

    package init(
        source: String, name: String, expectedRevision: Revision? = nil, author: String, message: String = "",
        isNew: Bool = true
    ) {
        self.source = source
        self.name = name
        self.expectedRevision = expectedRevision
        self.author = author
        self.message = message
        self.isNew = isNew
    }
}

/// A configuration that is in force now.
package struct AppliedConfiguration: Sendable {
    package var revision: Revision
    /// What is allowed but probably not meant, or was wrong before.
    package var warnings: [String]

    package init(revision: Revision, warnings: [String] = []) {
        self.revision = revision
        self.warnings = warnings
    }
}

/// Why the cluster did not do what was asked.
package enum AdminFailure: Error, Sendable {
    /// The validator's lines.
    case invalid([String])
    case refused(Refusal)
    /// The node is upgraded no more than it was, and why.
    case upgrade(String)
    /// Nothing was changed; trying again later can help.
    case unavailable(String)
    /// The change may still take effect.
    case timedOut
}
