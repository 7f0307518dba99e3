import Model
import Posix

/// The identity of a client, as established by a verified JWT or by a forward-auth server.
package struct AuthenticatedIdentity: Equatable, Sendable {
    package enum Limit {
        package static let textBytes = 256
        /// The maximum number of groups of an authenticated client, which matches the most that Microsoft Entra ID puts
        /// into a JWT.
        package static let groups = 200
        package static let headerBytes = 1024
    }

    /// The client's name, prefixed with the auth provider's name so that it cannot impersonate one of the cluster's own
    /// consumers.
    package var name: String
    package var groups: [String]
    /// Field lines for backends, built from JWT claims or copied from the forward-auth response.
    package var headerLines: String
    /// The token's expiration time (`exp`), in seconds since the Unix epoch.
    package var expiresAt: Double
}

/// The reason why a JWT's claims are not acceptable, regardless of whether its signature is valid.
package enum JWTClaimError: Error, Equatable, Sendable, CustomStringConvertible {
    case wrongIssuer, wrongAudience, expired, notYetValid, missingExpiration
    case claimMismatch(String)
    case invalidConsumerClaim(String)

    package var description: String {
        switch self {
        case .wrongIssuer: "it is from a different issuer (`iss`)"
        case .wrongAudience: "it is for a different audience (`aud`)"
        case .expired: "it has expired"
        case .notYetValid: "it is not valid yet"
        case .missingExpiration: "it has no `exp` claim"
        case .claimMismatch(let name): "its claim `\(name)` is missing or has none of the required values"
        case .invalidConsumerClaim(let name): "its claim `\(name)` is missing or is not a valid consumer name"
        }
    }
}

extension JWTSettings {
    /// Validates a JWT's claims and returns the identity that they describe. The signature is not checked here.
    ///
    /// - Parameter provider: The name of the auth provider.
    package func identity(
        of claims: JWTClaims, by provider: String, at time: WallTime
    ) throws(JWTClaimError) -> AuthenticatedIdentity {
        let now = Double(time.millisecondsSince1970) / 1000
        if let issuer, claims.strings("iss") != [issuer] { throw .wrongIssuer }
        guard let expiresAt = claims.numericDate("exp") else { throw .missingExpiration }
        if now >= expiresAt + leeway.seconds { throw .expired }
        if claims["nbf"] != nil, claims.numericDate("nbf").map({ now < $0 - leeway.seconds }) ?? true {
            throw .notYetValid
        }
        if !audiences.isEmpty, Set(audiences).isDisjoint(with: claims.strings("aud")) { throw .wrongAudience }
        for condition in conditions {
            let separators = JWTClaims.defaultSeparators(of: condition.claim)
            let values = claims.strings(condition.claim) + claims.list(condition.claim, separatedBy: separators)
            if Set(condition.values).isDisjoint(with: values) { throw .claimMismatch(condition.claim) }
        }
        guard let consumer = claims.strings(consumerClaim).first,
            Self.isValidHeaderValue(consumer, AuthenticatedIdentity.Limit.textBytes)
        else { throw .invalidConsumerClaim(consumerClaim) }
        let groups =
            groupsClaim.map { claims.list($0, separatedBy: groupSeparators ?? JWTClaims.defaultSeparators(of: $0)) }
            ?? []
        let lines = headers.map { header in
            let value = claims.strings(header.claim).joined(separator: ",")
            return Self.isValidHeaderValue(value, AuthenticatedIdentity.Limit.headerBytes)
                ? "\(header.name): \(value)\r\n" : ""
        }
        return AuthenticatedIdentity(
            name: "\(provider)/\(consumer)",
            groups: Array(
                groups.filter { Self.isValidHeaderValue($0, AuthenticatedIdentity.Limit.textBytes) }.prefix(
                    AuthenticatedIdentity.Limit.groups)),
            headerLines: lines.joined(), expiresAt: expiresAt)
    }

    /// Whether `text` can be forwarded unchanged as a header value. A backend would trim leading or trailing spaces and
    /// see a different identity.
    private static func isValidHeaderValue(_ text: String, _ limit: Int) -> Bool {
        1...limit ~= text.utf8.count && text.utf8.allSatisfy { $0 >= 0x20 && $0 != 0x7f }
            && text.utf8.first != 0x20 && text.utf8.last != 0x20
    }
}
