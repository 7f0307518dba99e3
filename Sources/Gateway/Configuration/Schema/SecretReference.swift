import Model
import Posix

/// A `${secret:NAME}` in a configuration file.
package struct SecretReference: Equatable, Sendable {
    package let name: String
    /// The source offset of the string that contains the reference.
    package let offset: Int
    /// The key path of that string, such as `routes[0].requestHeaders.set.Authorization`.
    package let path: String
}

extension Schema where Value == SecretText {
    /// Returns the schema of a confidential string, which may refer to stored secrets. No message quotes its text.
    ///
    /// - Parameter noun: Names the value with an article, as in `a client secret`.
    static func secretText(_ noun: String, bytes allowed: ClosedRange<Int>) -> Schema {
        let expected = "\(noun) of \(allowed.lowerBound) to \(allowed.upperBound) bytes, or `${secret:NAME}`"
        return Schema(.scalar(expected, .text)) { node, reader in
            guard node.string != nil else {
                reader.reject(node, "found \(node.kind)", "use \(expected)")
                return nil
            }
            guard let parts = reader.secretParts(of: node) else { return nil }
            let text = SecretText(parts: parts, allowedBytes: allowed)
            guard let count = text.value?.utf8.count, !allowed.contains(count) else { return text }
            reader.report(at: node.offset, "found \(count) bytes", "use \(expected)")
            return nil
        }
    }
}

extension SchemaReadingContext {
    private static let prefix = Array(SecretText.referencePrefix.utf8)

    /// Splits a string into literal text and references to secrets, and records the references.
    mutating func secretParts(of node: JSON5Value) -> [SecretText.Part]? {
        guard let text = node.string else { return nil }
        let references = references(in: node)
        if references.isEmpty { return [.text(text)] }
        let source = literal(of: node)
        let quote = source[source.startIndex]
        func decoded(_ bytes: ArraySlice<UInt8>) -> SecretText.Part {
            .text((try? JSON5Parser.parse([quote] + Array(bytes) + [quote]))?.string ?? "")
        }
        var (parts, start): ([SecretText.Part], Int) = ([], source.startIndex + 1)
        for (range, name) in references {
            secretReferences.append(SecretReference(name: name, offset: node.offset, path: currentPath))
            checkGrant(ofSecret: name, at: node.offset)
            parts += [decoded(source[start..<range.lowerBound]), .secret(name)]
            start = range.upperBound
        }
        return (parts + [decoded(source[start...].dropLast())]).filter { $0 != .text("") }
    }

    /// Reports the references in settings that take no secrets, which would otherwise be used as literal text.
    mutating func reportMisplacedSecrets(in root: JSON5Value) {
        guard literal(of: root).contains(UInt8(ascii: "$")) else { return }
        reportSecrets(in: root, except: Set(secretReferences.map(\.offset)))
    }

    private mutating func reportSecrets(in node: JSON5Value, except accepted: Set<Int>) {
        switch node.content {
        case .string:
            guard !accepted.contains(node.offset), !references(in: node).isEmpty else { return }
            report(
                as: .invalidUnlessStored, at: node.offset, "this setting cannot use a secret",
                "use secrets in requestHeaders, in match and in confidential settings, or write $${ for a literal ${")
        case .array(let elements):
            for (index, element) in elements.enumerated() {
                inside(index: index) { $0.reportSecrets(in: element, except: accepted) }
            }
        case .object(let members):
            for member in members { inside(key: member.key) { $0.reportSecrets(in: member.value, except: accepted) } }
        case .null, .boolean, .number: break
        }
    }

    /// Finds the references in the source text of a string. Only that text shows whether a dollar sign was escaped.
    private func references(in node: JSON5Value) -> [(range: Range<Int>, name: String)] {
        guard node.string?.utf8.contains(UInt8(ascii: "$")) == true else { return [] }
        var rest = literal(of: node)
        var found: [(range: Range<Int>, name: String)] = []
        while let byte = rest.first {
            if let name = Self.secretName(startingAt: rest) {
                let end = rest.startIndex + Self.prefix.count + name.utf8.count + 1
                found.append((rest.startIndex..<end, name))
                rest = rest[end...]
            } else {
                rest = rest.dropFirst(byte == UInt8(ascii: "\\") ? 2 : 1)
            }
        }
        return found
    }

    /// Returns the secret's name if `bytes` start with a well-formed reference.
    static func secretName(startingAt bytes: ArraySlice<UInt8>) -> String? {
        guard bytes.starts(with: prefix) else { return nil }
        let rest = bytes.dropFirst(prefix.count).prefix(GatewayLimits.nameBytes)
        guard let end = rest.firstIndex(of: UInt8(ascii: "}")) else { return nil }
        let name = String(decoding: rest[..<end], as: UTF8.self)
        return Schema<String>.isName(name) ? name : nil
    }
}
