import HTTP
import Model
import Posix
import Raft
import TLS

/// The CA, node keys and join tokens of a cluster that manages its own certificates. It is empty in a cluster that was
/// set up by hand, until that has secured itself or `gwnode members secure` has run.
package struct ClusterTrust: Equatable, Sendable {
    package enum Limit {
        package static let joinTokens = 64
        package static let certificateBytes = 4 << 10
    }

    /// From this level, `members add` announces a member whose key a join supplies later.
    package static let announcementRequirement: FeatureLevelRequirement = FeatureLevelRequirement(
        level: .sixth, feature: "`members add` in a cluster with its own CA")

    package internal(set) var authority: ClusterAuthority?
    package internal(set) var credentials: [NodeID: NodeCredential] = [:]
    /// Spent tokens stay until they expire, so that an interrupted join can be repeated.
    package internal(set) var joinTokens: [JoinToken.ID: JoinTokenRecord] = [:]
    package internal(set) var rotation: AuthorityRotation?
    /// The number of rotations that were started, which identifies the current one.
    package internal(set) var rotationCount: UInt64 = 0

    package init() {}

    package func node(with key: PublicKeyHash) -> NodeID? { credentials.first { $0.value.key == key }?.key }

    /// Returns the reason why the token does not admit the node with this key, or nil if it does.
    package func refusal(of id: JoinToken.ID, for key: PublicKeyHash, at now: WallTime) -> TrustRefusal? {
        guard let token = joinTokens[id] else { return .unknownToken(id) }
        guard now < token.expiresAt else { return .expiredToken(id) }
        let isRepeat = node(with: key).map { credentials[$0]?.token == id } ?? false
        return token.usesLeft > 0 || isRepeat ? nil : .spentToken(id)
    }

    mutating func forget(_ node: NodeID) {
        credentials[node] = nil
        rotation?.keys[node] = nil
        rotation?.certificates[node] = nil
        rotation?.confirmed.remove(node)
    }

    mutating func updateSealedValues(_ body: (inout SealedSecret, _ purpose: String) -> Void) {
        if authority != nil { body(&authority!.key, ClusterAuthority.purpose) }
        if rotation?.authority != nil { body(&rotation!.authority!.key, ClusterAuthority.purpose) }
        for id in joinTokens.keys.sorted() { body(&joinTokens[id]!.secret, JoinTokenRecord.purpose(of: id)) }
    }
}

/// A node's key, and how the node was admitted.
package struct NodeCredential: Equatable, Sendable {
    package var key: PublicKeyHash
    /// The token with which the node joined, or nil if it was there before.
    package var token: JoinToken.ID?
}

/// The cluster's CA. Only issuing a certificate needs its key, so a node starts without the encryption key.
package struct ClusterAuthority: Equatable, Sendable {
    static let purpose = "cluster CA"

    /// The CA's certificate in PEM.
    package let certificate: [UInt8]
    var key: SealedSecret

    package static func generate(sealedWith sealingKey: SealingKey) throws(TLSError) -> ClusterAuthority {
        // Each CA has its own name, because nodes trust two of them during a rotation.
        let name = "gwnode CA \(String(UInt64.random(in: .min ... .max), radix: 16))"
        let (authority, key) = try CertificateAuthority.generate(name: name, days: nil)
        return ClusterAuthority(certificate: authority.certificate.pem, key: try sealingKey.seal(key.pem, for: purpose))
    }

    /// Returns the CA with its key, or nil if `open` cannot decrypt that.
    package func signer(_ open: (SealedSecret, _ purpose: String) -> [UInt8]?) throws(TLSError) -> CertificateAuthority?
    {
        guard let pem = open(key, Self.purpose) else { return nil }
        return try CertificateAuthority(Certificate.readAll(certificate)[0], PrivateKey.read(pem))
    }
}

extension CertificateAuthority {
    /// Returns a member's certificate in PEM. It names the member's hosts, because the remote admin API presents it.
    package func certify(_ key: PublicKey, of member: MemberRecord, in cluster: String) throws(TLSError) -> [UInt8] {
        let hosts = [member.raft, member.admin].compactMap { HostPort(parsing: $0)?.host }
        let names = Set(hosts + (isHostName(member.name[...]) ? [member.name.lowercased()] : []))
        let node = CertificateNodeName(cluster: cluster, node: member.id.number)
        return try certify(key, for: node, hosts: names.sorted()).pem
    }
}

/// The replacement of the CA and of all node keys in a running cluster. A phase ends only when every member has
/// completed it, so any two nodes can communicate throughout.
package struct AuthorityRotation: Equatable, Sendable {
    package enum Phase: String, Codable, Sendable, CaseIterable {
        /// Each node creates a key and publishes its public half.
        case offering
        /// Each node accepts the new CA and keys in addition to the old ones.
        case trusting
        /// Each node presents its new certificate.
        case switching
    }

    package internal(set) var phase = Phase.offering
    package internal(set) var keys: [NodeID: PublicKey] = [:]
    /// The new CA, or nil while the nodes offer their keys.
    package internal(set) var authority: ClusterAuthority?
    /// The nodes' new certificates in PEM.
    package internal(set) var certificates: [NodeID: [UInt8]] = [:]
    /// The nodes that have completed the current phase.
    package internal(set) var confirmed: Set<NodeID> = []

    /// Returns the members that have not completed the current phase.
    package func pending(in directory: MemberDirectory) -> [MemberDirectory.Entry] {
        directory.members.filter { $0.transition != .leaving && !confirmed.contains($0.id) }
    }
}
