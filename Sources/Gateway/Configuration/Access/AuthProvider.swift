/// A way in which clients show who they are.
package enum AuthMethod: Hashable, Sendable, CustomStringConvertible {
    /// By the key of a consumer, in the usual fields.
    case key
    /// By the name and password of a consumer.
    case basic
    /// As the gateway file says under this name.
    case provider(String)

    package init(_ word: String) {
        switch word {
        case "key": self = .key
        case "basic": self = .basic
        case _: self = .provider(word)
        }
    }

    package var description: String {
        switch self {
        case .key: "key"
        case .basic: "basic"
        case .provider(let name): name
        }
    }
}

/// A way of the operator's, beside those that every cluster has.
package struct AuthProvider: Equatable, Sendable {
    package enum Kind: Equatable, Sendable {
        /// Consumers' keys in this field, and in no other.
        case key(header: String)
        /// JSON Web Tokens as bearer tokens.
        case token(TokenSettings)
        case forward(ForwardSettings)
    }

    package var name: String
    package var kind: Kind

    package init(name: String, _ kind: Kind) {
        self.name = name
        self.kind = kind
    }
}
