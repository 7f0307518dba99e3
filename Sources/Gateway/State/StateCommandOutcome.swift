import Model
import Posix
import Raft

/// The result of applying a command, which is the same on every node.
package enum StateCommandOutcome: Equatable, Sendable {
    case applied
    /// A configuration was applied and has this revision.
    case configured(ConfigurationRevision)
    /// A key was set or deleted, and the key-value store now has this revision.
    case keyChanged(KeyValueRevision)
    /// The command had no effect because the state already matched it.
    case unchanged
    /// The command was refused, and the state is unchanged.
    case refused(StateCommandRefusal)
}

package enum StateCommandRefusal: Error, Equatable, Sendable, CustomStringConvertible {
    case revisionConflict(expected: ConfigurationRevision, current: ConfigurationRevision)
    /// A conditional write to the key-value store failed its precondition. `current` is the key's revision, or nil if
    /// the key does not exist.
    case keyConflict(KeyValueKey, current: KeyValueRevision?)
    case unknownBackend(BackendKey)
    case unknownUpstream(String)
    /// The backend cannot be selected, because it is down or not enabled.
    case unusableBackend(BackendKey, state: String)
    case lastBackend(BackendKey)
    /// A `CommandPrecondition` no longer holds.
    case concurrentChange
    case staleTerm(Term, current: Term)
    case member(MemberChangeRefusal)
    case secret(SecretChangeRefusal)
    case registration(BackendRegistrationRefusal)
    case adminToken(AdminTokenChangeRefusal)
    case consumer(APIConsumerChangeRefusal)
    case trust(TrustRefusal)
    case tooMany(what: String, limit: Int)
    /// The change contains a value that exceeds the limits of the log format.
    case beyondLimit(BinaryDecodingError)
    /// The change needs the newest feature level, and these members may still run the previous release.
    case unsupportedByMembers(feature: String, [MemberReleases.Member])
    /// The change needs a feature level to which the cluster would have risen by itself, but for the obstacle.
    case awaitsUpgrade(LevelObstacle)
    /// The cluster's feature level cannot store the change.
    case belowLevel

    /// Whether another change came between the proposer's checks and its command.
    package var isConflict: Bool {
        if case .revisionConflict = self { true } else { self == .concurrentChange }
    }

    /// Whether the same command can succeed later without another change by the operator.
    package var isRetryable: Bool {
        switch self {
        case .trust(let refusal): refusal.isRetryable
        case .member(let refusal): refusal.isRetryable
        case .concurrentChange: true
        case .secret: false
        case .adminToken, .unusableBackend, .lastBackend: false
        case .revisionConflict, .keyConflict, .unknownBackend, .unknownUpstream, .staleTerm, .registration, .tooMany,
            .consumer, .beyondLimit, .unsupportedByMembers, .awaitsUpgrade, .belowLevel:
            false
        }
    }

    package var description: String {
        switch self {
        case .revisionConflict(let expected, let current):
            "the configuration is at revision \(current), not \(expected); someone else changed it: read it again and repeat your change"
        case .keyConflict(let key, let current):
            current.map { "the key \(key) exists, at revision \($0)" } ?? "there is no key \(key)"
        case .unknownBackend(let backend):
            "upstream \(backend.upstream) has no backend \(backend.address)"
        case .unusableBackend(let backend, let state):
            "backend \(backend) is \(state); only a healthy, enabled backend can be selected"
        case .lastBackend(let backend):
            "\(backend.address) has just become the last active backend of \(backend.upstream); drain one at a time"
        case .concurrentChange:
            "other changes kept coming first, so nothing was changed; try again"
        case .unknownUpstream(let name):
            "there is no upstream \(name)"
        case .staleTerm(let term, let current):
            "term \(term) has ended; the current term is \(current)"
        case .member(let refusal):
            refusal.description
        case .secret(let refusal):
            refusal.description
        case .adminToken(let refusal):
            refusal.description
        case .registration(let refusal):
            refusal.description
        case .consumer(let refusal):
            refusal.description
        case .trust(let refusal):
            refusal.description
        case .tooMany(let what, let limit):
            "more than \(limit) \(what)"
        case .beyondLimit(let error):
            "the cluster cannot store this change (\(error.problem)); check the value, or make it smaller"
        case .unsupportedByMembers(let feature, let members):
            "\(feature) is not known to \(members.map(\.description).joined(separator: ", ")); start or upgrade these nodes first"
        case .awaitsUpgrade(let obstacle): "this change must wait until the upgrade has finished: \(obstacle)"
        case .belowLevel: "this change must wait until the upgrade has finished; see `gwnode status`"
        }
    }
}
