import HTTP
import Posix
import TLS

/// The API clients that can authenticate to protected routes, keyed by name.
package struct APIConsumers: Equatable, Sendable {
    package var entries = ShardedDictionary<APIConsumer>()

    package init() {}

    package static let nameRule = "1 to 64 letters, digits, `-`, `_`, `.`, `@` or `+`, the first a letter or digit"

    /// Returns whether `text` can be the name of a consumer, as an email address can.
    package static func isName(_ text: String) -> Bool {
        let bytes = text.utf8
        return 1...Limit.nameBytes ~= bytes.count && bytes.first!.isASCIILetterOrDigit
            && bytes.allSatisfy { $0.isASCIILetterOrDigit || "-_.@+".utf8.contains($0) }
    }

    package enum Limit {
        package static func consumers(at level: FeatureLevel) -> Int { level >= .third ? 100_000 : 10_000 }
        package static let groups = 32
        package static let keys = 16
        package static let nameBytes = 64
    }
}

package struct APIConsumer: Equatable, Sendable {
    /// The groups that the consumer (an API client) belongs to, sorted by name.
    package var groups: [String]
    /// The consumer's API keys, oldest first. Any one of them authenticates the consumer.
    package var keys: [StoredAPIKey] = []
    package var password: PasswordHash?

    package init(groups: [String]) { self.groups = groups }
}

/// The stored form of an API key. It holds only a digest, from which the key cannot be recovered.
package struct StoredAPIKey: Equatable, Sendable {
    /// The first characters of the API key, by which users can tell their keys apart.
    package var id: String
    package var digest: SecretDigest
    package var createdAt: WallTime

    package init(_ secret: PlaintextAPIKey, at time: WallTime) {
        id = secret.id
        digest = SecretDigest(of: secret.text)
        createdAt = time
    }

    package init(id: String, digest: SecretDigest, createdAt: WallTime) {
        self.id = id
        self.digest = digest
        self.createdAt = createdAt
    }
}

/// An API key in plaintext, as a client presents it. It is revealed once and never stored.
package struct PlaintextAPIKey: Sendable {
    package let text: String
    /// The first characters, by which users can tell their keys apart.
    package let id: String

    /// Generates a key with 256 random bits.
    ///
    /// - Parameter prefix: The prefix by which secret scanners recognize the kind of key.
    package static func random(prefix: String = "gw_") -> PlaintextAPIKey {
        let alphabet = Array("0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz")
        let text = prefix + String((0..<43).map { _ in alphabet.randomElement()! })
        return PlaintextAPIKey(text: text, id: String(text.prefix(prefix.count + idCharacterCount)))
    }

    private static let idCharacterCount = 6
}

package struct APIConsumerChange: Equatable, Sendable {
    package enum Change: Equatable, Sendable {
        /// Creates the consumer (an API client), or replaces its groups if it exists.
        case put(groups: [String])
        case remove
        case addKey(StoredAPIKey)
        case removeKey(id: String)
        case setPassword(PasswordHash)
        case removePassword
    }

    package var name: String
    package var change: Change
    package var author: String
    package var at: WallTime

    package init(name: String, _ change: Change, author: String, at: WallTime) {
        self.name = name
        self.change = change
        self.author = author.truncated(toBytes: GatewayLimits.nameBytes)
        self.at = at
    }
}

package enum APIConsumerChangeRefusal: Equatable, Sendable, CustomStringConvertible {
    case unknown(String)
    case unknownKey(String, id: String)
    case noPassword(String)
    case sharedKey(String, with: String)
    case unknownSignInProvider(String)

    package var description: String {
        switch self {
        case .unknown(let name): "there is no consumer \(name)"
        case .unknownKey(let name, let id): "\(name) has no key \(id)"
        case .sharedKey(let name, let other): "\(name) would have the same key as \(other); give each its own"
        case .noPassword(let name): "\(name) has no password"
        case .unknownSignInProvider(let name): "there is no auth provider \(name) of the type \"oidc\""
        }
    }
}
