import Model
import Posix
import Raft
import TLS

/// A command that changes the `ClusterTrust`.
package struct TrustChange: Equatable, Sendable {
    package enum Action: Equatable, Sendable {
        /// Sets the CA of a new cluster and the key of its only node.
        case found(ClusterAuthority, NodeID, PublicKeyHash)
        case createToken(JoinTokenRecord)
        case revokeToken(JoinToken.ID)
        case admit(NodeAdmission)
        case startRotation
        /// A step of the rotation with this number. A step that is late or repeated has no effect.
        case rotate(UInt64, RotationStep)
    }

    package enum RotationStep: Equatable, Sendable {
        case offer(NodeID, PublicKey)
        /// Ends the phase `offering` with the new CA and the nodes' certificates.
        case issue(ClusterAuthority, [NodeID: [UInt8]])
        case confirm(NodeID, AuthorityRotation.Phase)
        case end(AuthorityRotation.Phase)
    }

    package static let level: FeatureLevel = .third

    package var action: Action
    package var author: String
    package var at: WallTime

    package init(_ action: Action, author: String, at: WallTime) {
        self.action = action
        self.author = author.truncated(toBytes: GatewayLimits.nameBytes)
        self.at = at
    }
}

/// A machine's request to become a member. One log entry spends a use of the token, assigns an ID and records the key.
package struct NodeAdmission: Equatable, Sendable {
    package var token: JoinToken.ID
    package var key: PublicKeyHash
    package var name: String
    package var raft: SocketAddress
    package var admin: SocketAddress
    /// The member to remove in the same step.
    package var replaces: NodeID?

    package init(
        token: JoinToken.ID, key: PublicKeyHash, name: String, raft: SocketAddress, admin: SocketAddress,
        replaces: NodeID? = nil
    ) {
        self.token = token
        self.key = key
        self.name = name
        self.raft = raft
        self.admin = admin
        self.replaces = replaces
    }
}

package enum TrustRefusal: Error, Equatable, Sendable, CustomStringConvertible {
    case noAuthority
    case unknownToken(JoinToken.ID)
    case expiredToken(JoinToken.ID)
    case spentToken(JoinToken.ID)
    case rotationInProgress
    /// A member cannot be added by hand, because the cluster would not know its key.
    case needsJoin
    case nameInUse(String)
    case addressInUse(SocketAddress, by: String)
    case admittedDifferently(name: String, raft: String)
    case stillLeaving(name: String)

    private static let newToken = "create a new one on a node of the cluster: gwnode join-tokens create"

    package var description: String {
        switch self {
        case .noAuthority: "this cluster was set up by hand and has no CA of its own; run `gwnode members secure` first"
        case .unknownToken(let id): "the cluster has no join token \(id); see `gwnode join-tokens list`"
        case .expiredToken(let id): "join token \(id) has expired; \(Self.newToken)"
        case .spentToken(let id): "join token \(id) is used up; \(Self.newToken)"
        case .rotationInProgress: "the cluster is replacing its CA; `gwnode status` shows what it waits for"
        case .needsJoin:
            "this cluster knows its members by their keys; run `gwnode join-tokens create` here, and `gwnode join` on "
                + "the new machine"
        case .nameInUse(let name):
            "the cluster already has a node \(name); use another --name, or --replace \(name) if that node is gone"
        case .addressInUse(let address, let name):
            "\(address) is the address of \(name); use another --raft, or --replace \(name) if that node is gone"
        case .admittedDifferently(let name, let raft):
            "this machine was already admitted as \(name) at \(raft); repeat the earlier command, or run "
                + "`gwnode members remove \(name)` first"
        case .stillLeaving(let name): "the removal of \(name) is not finished yet"
        }
    }

    package var isRetryable: Bool {
        switch self {
        case .rotationInProgress, .stillLeaving: true
        case .noAuthority, .unknownToken, .expiredToken, .spentToken, .needsJoin, .nameInUse, .addressInUse,
            .admittedDifferently:
            false
        }
    }
}

package enum TrustEvent: Equatable, Sendable, CustomStringConvertible {
    case tokenCreated(JoinToken.ID, author: String)
    case tokenRevoked(JoinToken.ID, author: String)
    case rotationStarted(author: String)
    case rotationFinished

    var kind: String {
        switch self {
        case .tokenCreated: "join-token-created"
        case .tokenRevoked: "join-token-revoked"
        case .rotationStarted: "ca-rotation-started"
        case .rotationFinished: "ca-rotation-finished"
        }
    }

    package var description: String {
        switch self {
        case .tokenCreated(let id, let author): "join token \(id) created by \(author)"
        case .tokenRevoked(let id, let author): "join token \(id) revoked by \(author)"
        case .rotationStarted(let author): "new CA and node keys requested by \(author)"
        case .rotationFinished: "all nodes use the new CA and keys"
        }
    }
}
