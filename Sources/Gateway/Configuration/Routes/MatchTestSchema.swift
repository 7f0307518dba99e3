import HTTP
import Model
import Posix

extension Schema where Value == RouteMatchConditions.ValueTest {
    /// The schema of a test on the value of a header or query parameter.
    static let matchTest = {
        let objectForm = Schema<RouteMatchConditions.ValueTest?>.object(
            .optional("prefix", Schema<String>.matchText, parts: .allowed, "Prefix that the value must start with.")
                .example("\"de\""),
            .optional(
                "regex", Schema<String>.pattern, parts: .allowed, "Regular expression that must match the whole value."
            )
            .example("\"[0-9]+\""),
            make: { prefix, regex -> RouteMatchConditions.ValueTest? in
                switch (prefix, regex) {
                case (let prefix?, nil): .prefix(prefix)
                case (nil, let regex?): .regex(regex)
                case (nil, nil), (_?, _?): nil
                }
            })
        return objectForm.rule({ $0 != nil }, message: "needs exactly one test", hint: "use prefix or regex").map {
            $0!
        }
        .orShorthand(scalarForm) { $0 }
    }()

    private static let scalarForm = {
        let expected = "a string, true or false"
        let text = Schema<String>.matchText
        return Schema(.scalar(expected)) { node, reader in
            if case .boolean(let isPresent) = node.content { return isPresent ? .present : .absent }
            if let parts = reader.secretParts(of: node) {
                let secret = SecretText(parts: parts, allowedBytes: 1...1024)
                if secret.secretNames.isEmpty { return text.read(node, &reader).map { .equal($0) } }
                return .secret(secret)
            }
            reader.report(at: node.offset, "found \(node.kind)", "use \(expected)")
            return nil
        }
    }()
}

extension Schema where Value == String {
    /// The schema of the `path` object in a route's `match`.
    static let matchedPath = object(
        .required("regex", .pattern, parts: .allowed, "Regular expression that must match the whole normalized path.")
            .example("\"/users/[0-9]+\""), make: { $0 })

    fileprivate static var matchText: Schema {
        let expected = "a string of at most 1024 bytes"
        return text(expected) { text throws(SchemaValueError) in
            guard text.utf8.count <= 1024 else {
                throw SchemaValueError(message: "the string is too long", hint: "use \(expected)")
            }
            return text
        }
    }

    fileprivate static var pattern: Schema {
        let expected = "a regular expression such as \"/users/[0-9]+\""
        let text = text(expected) { text throws(SchemaValueError) in
            do throws(RegexSyntaxError) {
                _ = try LinearRegex(text)
                return text
            } catch {
                throw SchemaValueError(message: "\(quoted(text)) is not a regular expression", hint: error.description)
            }
        }
        return Schema(text.shape, write: text.write) { node, reader in
            guard !reader.reportsDroppedEscape(in: node), let regex = text.read(node, &reader) else { return nil }
            reader.warnOfEscapedRange(in: regex, at: node.offset)
            return regex
        }.warning(
            unless: { !endsInOpenClass($0) }, message: "the `[` at the end is never closed",
            hint: "complete the class, as in [0-9], or write \\\\[ for the character itself"
        ).warning(
            unless: { RegexEnds($0) != RegexEnds(start: .anchored, end: .unstated) },
            message: "the expression must match the whole text, not only its start",
            hint: "end it with .* to allow more, or with $ if nothing may follow"
        ).warning(
            unless: { RegexEnds($0) != RegexEnds(start: .unstated, end: .anchored) },
            message: "the expression must match the whole text, not only its end",
            hint: "start it with .* to allow more, or with ^ if nothing may precede it")
    }

    /// Released versions accept a final `[` or `[^` as a class. Only then can a valid expression be followed by a `]`.
    private static func endsInOpenClass(_ pattern: String) -> Bool {
        pattern.utf8.suffix(3).contains(UInt8(ascii: "[")) && (try? LinearRegex(pattern + "]")) != nil
    }
}

extension SchemaReadingContext {
    mutating func warnOfEscapedRange(in regex: String, at offset: Int) {
        guard LinearRegex.hasEscapedRange(regex) else { return }
        warn(
            at: offset, "a `-` after an escaped character makes a range, not a literal `-`",
            "for a literal, put the `-` last in the class; for a range, start it without an escape, as in [.-9]")
    }

    /// Reports a regex whose meaning JSON5 has changed by dropping a backslash, and returns whether it did.
    mutating func reportsDroppedEscape(in node: JSON5Value) -> Bool {
        guard let escape = droppedEscape(in: node) else { return false }
        report(
            at: node.offset, "\(quoted("\\" + escape)) means \(quoted(escape)) in a JSON5 string",
            "write the backslash twice, or use a class such as [0-9] or [.]")
        return true
    }

    /// Returns the first character in a string literal that looks like a regex escape but has only one backslash, as in
    /// `\d`. JSON5 does not preserve such a backslash, which would silently change the regex.
    private func droppedEscape(in node: JSON5Value) -> String? {
        var literal = literal(of: node)
        while let start = literal.firstIndex(of: .backslash), let next = literal[(start + 1)...].first {
            if "dDwWsSbB.+*?()[]{}|^-/".utf8.contains(next) { return String(decoding: [next], as: UTF8.self) }
            literal = literal[(start + 2)...]
        }
        return nil
    }
}
