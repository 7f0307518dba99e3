import TLS

/// Fills a configuration with the values of its secrets, and records which of them it uses and which fail.
package struct SecretResolver {
    package enum Failure: Equatable, Sendable {
        /// The secret is not set, or this node cannot decrypt it.
        case unavailable
        /// The value breaks this rule of a setting that refers to it.
        case unsuitable(String)
    }

    private let lookUp: (String) -> String?
    private let key: SealingKey?
    package private(set) var names: Set<String> = []
    package private(set) var failures: [String: Failure] = [:]
    package private(set) var derivesKeys = false

    /// - Parameters:
    ///   - key: The cluster's current encryption key, if this node has it.
    ///   - lookUp: Returns the value of the secret with a name.
    package init(key: SealingKey? = nil, lookUp: @escaping (String) -> String?) {
        self.key = key
        self.lookUp = lookUp
    }

    package mutating func resolve(_ text: inout SecretText) {
        let values = text.parts.map { part -> String? in
            switch part {
            case .text(let text): text
            case .secret(let name): value(of: name)
            }
        }
        text.value = nil
        guard !values.contains(nil) else { return }
        let (joined, allowed) = (values.compactMap(\.self).joined(), text.allowedBytes)
        guard allowed.contains(joined.utf8.count) else {
            return refuse(text.secretNames, "its setting needs \(allowed.lowerBound) to \(allowed.upperBound) bytes")
        }
        text.value = joined
    }

    package mutating func resolve(_ derived: inout DerivedKey) {
        derivesKeys = true
        derived.value = key?.derived(for: derived.purpose)
    }

    /// Replaces the references in the values of headers with text. Returns nil if that fails for any of them.
    mutating func resolved(_ edits: HeaderEdits) -> HeaderEdits? {
        let (set, add) = (edits.set.compactMap { resolved($0) }, edits.add.compactMap { resolved($0) })
        guard set.count == edits.set.count, add.count == edits.add.count else { return nil }
        var result = edits
        (result.set, result.add) = (set, add)
        guard result.byteCount <= HeaderEdits.maximumBytes else {
            let limit = HeaderEdits.maximumBytes
            refuse(edits.lines.flatMap(\.value.secretNames), "a route's headers can have \(limit) bytes in total")
            return nil
        }
        return result
    }

    private mutating func resolved(_ line: HeaderLine) -> HeaderLine? {
        let parts = line.value.parts.compactMap { part -> Template.Part? in
            guard case .secret(let name) = part else { return part }
            guard let text = value(of: name) else { return nil }
            if HeaderLine.isAllowedInValue(text) { return .text(text) }
            refuse([name], "a header takes only printable ASCII characters, without spaces at the ends")
            return nil
        }
        return parts.count == line.value.parts.count ? HeaderLine(name: line.name, value: Template(parts: parts)) : nil
    }

    private mutating func value(of name: String) -> String? {
        names.insert(name)
        let value = lookUp(name)
        if value == nil { failures[name] = .unavailable }
        return value
    }

    mutating func refuse(_ names: [String], _ rule: String) {
        for name in names { failures[name] = .unsuitable(rule) }
    }
}
