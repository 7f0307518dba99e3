import Admin
import Configuration
import Model
import Posix

/// An htpasswd file, or a list of names with API keys.
package struct CredentialFile {
    package enum Kind: Sendable {
        case passwords, keys
    }

    package private(set) var consumers: [ConsumerImportDocument.Consumer] = []
    /// Each problem begins with its line number.
    package private(set) var problems: [String] = []

    private static let nameHeadings = ["name", "user", "consumer", "client", "id", "app", "email", "account", "login"]
    private static let keyHeadings = ["key", "keys", "apikey", "secret", "token", "password", "credential", "value"]

    package init(_ bytes: [UInt8], _ kind: Kind, groups: [String]) {
        var text = WideTextEncoding.convertedToUTF8(bytes)[...]
        if text.starts(with: [0xef, 0xbb, 0xbf]) { text.removeFirst(3) }
        var firstLines: [String: Int] = [:]
        let lines = String(decoding: text, as: UTF8.self).split(
            omittingEmptySubsequences: false, whereSeparator: \.isNewline)
        for (number, line) in zip(1..., lines.map(Self.trimmed)) where !line.isEmpty && !line.hasPrefix("#") {
            guard let (name, credential) = Self.columns(of: line, kind) else {
                problems.append(
                    "\(number): expected \(kind == .keys ? "the two columns NAME,KEY" : "NAME:HASH; for API keys, add --keys")"
                )
                continue
            }
            if kind == .keys, firstLines.isEmpty, Self.isHeading(name, credential) { continue }
            if kind == .keys, credential.hasPrefix("{SHA}") || PasswordHash(importing: credential) != nil {
                problems.append("\(number): this is a password hash; import an htpasswd file without --keys")
                continue
            }
            if let first = firstLines.updateValue(number, forKey: name), kind == .passwords {
                problems.append("\(number): the same name is on line \(first); remove one of them")
                continue
            }
            let consumer =
                switch kind {
                case .passwords: ConsumerImportDocument.Consumer(name: name, groups: groups, passwordHash: credential)
                case .keys: ConsumerImportDocument.Consumer(name: name, groups: groups, keys: [credential])
                }
            do {
                _ = try consumer.entry(at: .now())
                consumers.append(consumer)
            } catch {
                problems.append("\(number): \(error.message); \(error.hint)")
            }
        }
    }

    /// A heading that is taken for a consumer would give it a key that anybody can guess, such as `client_secret`.
    private static func isHeading(_ name: String, _ credential: String) -> Bool {
        let key = credential.lowercased().filter { !" _-".contains($0) }
        if keyHeadings.contains(key) { return true }
        return key.allSatisfy(\.isLetter) && keyHeadings.contains { key.hasSuffix($0) }
            && nameHeadings.contains { name.lowercased().hasSuffix($0) }
    }

    private static func columns(of line: Substring, _ kind: Kind) -> (name: String, credential: String)? {
        let separator = line.firstIndex { kind == .keys ? ",;:\t".contains($0) : $0 == ":" }
        guard let end = separator ?? (kind == .keys ? line.firstIndex(of: " ") : nil) else { return nil }
        let name = trimmed(line[..<end])
        let rest = trimmed(line[end...].dropFirst())
        // Like nginx, ignore a comment after an htpasswd hash.
        if kind == .passwords { return (String(name), String(rest.prefix { $0 != ":" })) }
        if let key = unquoted(rest) { return (String(unquoted(name) ?? name), String(key)) }
        // A third column must not silently become part of the key.
        guard line[end] == ":" || !rest.contains(line[end]) else { return nil }
        return (String(unquoted(name) ?? name), String(rest))
    }

    private static func unquoted(_ text: Substring) -> Substring? {
        guard text.count >= 2, text.first == "\"", text.last == "\"" else { return nil }
        let inner = text.dropFirst().dropLast()
        return inner.contains("\"") ? nil : inner
    }

    private static func trimmed(_ text: Substring) -> Substring {
        var text = text.drop(while: \.isWhitespace)
        while text.last?.isWhitespace == true { text.removeLast() }
        return text
    }
}
