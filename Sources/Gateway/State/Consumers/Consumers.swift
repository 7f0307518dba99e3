import Posix
import TLS

/// Who may ask for what routes keep for some.
package struct Consumers: Equatable, Sendable {
    package internal(set) var entries: [String: Consumer] = [:]

    package init() {}

    package enum Limit {
        package static let consumers = 10_000
        package static let groups = 32
        package static let keys = 16
        package static let nameBytes = 64
    }
}

package struct Consumer: Equatable, Sendable {
    /// Sorted.
    package var groups: [String]
    /// The oldest first. Each suffices.
    package var keys: [ConsumerKey] = []
    package var password: PasswordHash?

    package init(groups: [String]) { self.groups = groups }
}

/// What is kept of a key: nobody can show it who has only that.
package struct ConsumerKey: Equatable, Sendable {
    /// How the key begins, so that people can tell theirs apart.
    package var id: String
    package var digest: SecretDigest
    package var madeAt: WallTime

    package init(_ secret: ConsumerSecret, at time: WallTime) {
        id = secret.id
        digest = SecretDigest(of: secret.text)
        madeAt = time
    }

    init(id: String, digest: SecretDigest, madeAt: WallTime) {
        self.id = id
        self.digest = digest
        self.madeAt = madeAt
    }
}

/// A key as a client shows it. It is told once and kept nowhere.
package struct ConsumerSecret: Sendable {
    package let text: String

    /// With 256 random bits.
    package static func random() -> ConsumerSecret {
        let letters = Array("0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz")
        return ConsumerSecret(text: prefix + String((0..<43).map { _ in letters.randomElement()! }))
    }

    /// Programs that look for secrets in files know it by that.
    private static let prefix = "gw_"
    private static let shownLetters = 6

    package var id: String { String(text.prefix(Self.prefix.count + Self.shownLetters)) }
}

/// What somebody wants to be different about one consumer.
package struct ConsumerChange: Equatable, Sendable {
    package enum Change: Equatable, Sendable {
        /// Makes the consumer, or gives it other groups.
        case put(groups: [String])
        case remove
        case addKey(ConsumerKey)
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
        self.author = author.cutOff(atBytes: Command.Limit.nameBytes)
        self.at = at
    }
}

package enum ConsumerRefusal: Equatable, Sendable, CustomStringConvertible {
    case unknown(String)
    case unknownKey(String, id: String)
    case noPassword(String)

    package var description: String {
        switch self {
        case .unknown(let name): "there is no consumer \(name)"
        case .unknownKey(let name, let id): "\(name) has no key \(id)"
        case .noPassword(let name): "\(name) has no password"
        }
    }
}
