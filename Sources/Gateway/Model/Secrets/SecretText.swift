import TLS

/// A confidential setting, which consists of literal text and `${secret:NAME}` references.
package struct SecretText: Hashable, Sendable, CustomStringConvertible {
    package enum Part: Hashable, Sendable {
        case text(String)
        case secret(String)
    }

    package let parts: [Part]
    /// The allowed length of the complete text in bytes.
    package let allowedBytes: ClosedRange<Int>
    /// The complete text. If it has references, it is nil until `SecretResolver` has found all of their values.
    package internal(set) var value: String?

    package init(parts: [Part], allowedBytes: ClosedRange<Int> = 0...Int.max) {
        self.parts = parts
        self.allowedBytes = allowedBytes
        let texts = parts.compactMap { if case .text(let text) = $0 { text } else { nil } }
        value = texts.count == parts.count ? texts.joined() : nil
    }

    package init(_ text: String) { self.init(parts: [.text(text)]) }

    package var secretNames: [String] { parts.compactMap { if case .secret(let name) = $0 { name } else { nil } } }

    /// Shows the references and hides all text.
    package var description: String {
        parts.map { if case .secret(let name) = $0 { Self.reference(to: name) } else { "…" } }.joined()
    }

    package static let referencePrefix = "${secret:"

    package static func reference(to name: String) -> String { "\(referencePrefix)\(name)}" }
}

/// A key that all nodes derive from the cluster's encryption key. It changes when that key is replaced.
package struct DerivedKey: Hashable, Sendable {
    package let purpose: String
    /// The key, or nil until `SecretResolver` has derived it, and on a node that lacks the cluster's key.
    package var value: SealingKey?

    package init(purpose: String) { self.purpose = purpose }
}
