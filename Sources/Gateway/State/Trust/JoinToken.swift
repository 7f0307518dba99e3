import HTTP
import Posix
import TLS

/// The secret with which a new machine and the cluster authenticate each other. It is a TLS 1.3 pre-shared key, so
/// joining depends on neither a certificate nor the new machine's clock.
package struct JoinToken: Equatable, Sendable {
    /// Names a token without revealing it. It is sent before TLS starts, so that the node can select the key.
    package struct ID: Hashable, Comparable, Sendable, CustomStringConvertible {
        private static let digits = 16

        package let number: UInt64

        package init(_ number: UInt64) { self.number = number }

        package init?(parsing text: String) {
            guard let number = UInt64(text, radix: 16), ID(number).description == text else { return nil }
            self.number = number
        }

        package var description: String {
            let text = String(number, radix: 16)
            return String(repeating: "0", count: Self.digits - text.count) + text
        }

        package static func < (left: ID, right: ID) -> Bool { left.number < right.number }
    }

    private static let prefix = "gwjoin_"

    package let key: PreSharedKey

    package init(_ key: PreSharedKey) { self.key = key }

    package static func random() -> JoinToken { JoinToken(.random()) }

    package init?(parsing text: String) {
        guard text.hasPrefix(Self.prefix), let bytes = Base64.url.decode(text.utf8.dropFirst(Self.prefix.utf8.count)),
            let key = PreSharedKey(bytes: bytes)
        else { return nil }
        self.key = key
    }

    package var text: String { Self.prefix + Base64.url.encode(key.bytes) }

    package var id: ID { ID(SecretDigest(of: text).words.first) }
}

/// A join token as the cluster stores it.
package struct JoinTokenRecord: Equatable, Sendable {
    package enum Limit {
        package static let uses = 1...ClusterState.Limit.members
        package static let lifetimeSeconds = 1...(365 * 86_400)
    }

    /// Two joins turn the first node into a cluster with failover.
    package static let defaultUses = 2
    package static let defaultLifetimeSeconds = 3600

    package let id: JoinToken.ID
    var secret: SealedSecret
    package internal(set) var usesLeft: Int
    package let expiresAt: WallTime

    package init(
        _ token: JoinToken, sealedWith key: SealingKey, uses: Int = defaultUses,
        lifetimeSeconds: Int = defaultLifetimeSeconds, at now: WallTime
    ) throws(TLSError) {
        id = token.id
        secret = try key.seal(token.key.bytes, for: Self.purpose(of: token.id))
        usesLeft = uses
        expiresAt = now + .seconds(UInt64(lifetimeSeconds))
    }

    init(id: JoinToken.ID, secret: SealedSecret, usesLeft: Int, expiresAt: WallTime) {
        self.id = id
        self.secret = secret
        self.usesLeft = usesLeft
        self.expiresAt = expiresAt
    }

    /// Returns the token, or nil if `open` cannot decrypt it.
    package func token(_ open: (SealedSecret, _ purpose: String) -> [UInt8]?) -> JoinToken? {
        open(secret, Self.purpose(of: id)).flatMap(PreSharedKey.init(bytes:)).map(JoinToken.init)
    }

    static func purpose(of id: JoinToken.ID) -> String { "join token \(id)" }
}
