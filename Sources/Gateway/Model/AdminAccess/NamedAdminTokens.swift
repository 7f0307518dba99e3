import Posix
import TLS

/// The tokens of `gwnode tokens create`, keyed by name.
package struct NamedAdminTokens: Equatable, Sendable {
    package var entries: [String: NamedAdminToken] = [:]

    package init() {}

    package enum Limit {
        package static let tokens = 1000
        /// The number of parts or upstreams to which one token can be limited.
        package static let scopes = 64
        package static let nameBytes = 64
        package static let lifetimeSeconds = 1...(100 * 365 * 86_400)
    }

    /// Returns the token whose plaintext is `text`. Only digests are compared, so the time reveals nothing about it.
    package func token(matching text: String) -> NamedAdminToken? {
        let digest = SecretDigest(of: text)
        return entries.values.first { $0.key.digest == digest }
    }

    package func longestExpired(at now: WallTime) -> String? {
        let expired: [NamedAdminToken] = entries.values.filter { token in token.hasExpired(at: now) }
        return expired.min { first, second in first.expiresAt ?? now < second.expiresAt ?? now }?.name
    }

    /// Returns the tokens that expire within a week, the earliest first. Those made for less than four weeks are left
    /// out, because nobody plans to renew them.
    package func expiringSoon(at now: WallTime) -> [(name: String, expiry: WallTime)] {
        let week: UInt64 = 7 * 86_400
        return entries.values.compactMap { token -> (name: String, expiry: WallTime)? in
            guard let expiry = token.expiresAt, now < expiry, expiry <= now + .seconds(week),
                expiry >= token.key.createdAt + .seconds(4 * week)
            else { return nil }
            return (token.name, expiry)
        }.sorted { ($0.expiry, $0.name) < ($1.expiry, $1.name) }
    }
}

package struct NamedAdminToken: Equatable, Sendable {
    package var name: String
    package var grant: AdminGrant
    package var key: StoredAPIKey
    package var expiresAt: WallTime?

    /// The prefix by which nodes and secret scanners recognize a named token.
    package static let prefix = "gwadmin_"

    package init(name: String, grant: AdminGrant, key: StoredAPIKey, expiresAt: WallTime?) {
        self.name = name
        self.grant = grant
        self.key = key
        self.expiresAt = expiresAt
    }

    package func hasExpired(at now: WallTime) -> Bool { expiresAt.map { $0 <= now } ?? false }
}

package struct AdminTokenChange: Equatable, Sendable {
    package enum Change: Equatable, Sendable {
        case create(NamedAdminToken)
        case revoke(name: String)
    }

    package var change: Change
    package var author: String
    package var at: WallTime

    package init(_ change: Change, author: String, at: WallTime) {
        self.change = change
        self.author = author.truncated(toBytes: GatewayLimits.nameBytes)
        self.at = at
    }

    package var levelRequirement: FeatureLevelRequirement? {
        if case .create(let token) = change { token.grant.levelRequirement } else { nil }
    }
}

package enum AdminTokenChangeRefusal: Equatable, Sendable, CustomStringConvertible {
    case exists(String)
    case unknown(String)

    package var description: String {
        switch self {
        case .exists(let name): "there already is a token \(name); revoke it first, or use another name"
        case .unknown(let name): "there is no token \(name); see `gwnode tokens list`"
        }
    }
}
