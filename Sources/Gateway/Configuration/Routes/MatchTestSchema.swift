extension Schema where Value == RouteMatch.ValueTest {
    /// The schema of a test on the value of a header or query parameter.
    static let matchTest = {
        let others = Schema<RouteMatch.ValueTest?>.object(
            .optional("prefix", Schema<String>.matchText, "Prefix that the value must start with.").example("\"de\""),
            .optional("regex", Schema<String>.pattern, "Regular expression that must match the whole value.")
                .example("\"[0-9]+\""),
            make: { prefix, regex -> RouteMatch.ValueTest? in
                switch (prefix, regex) {
                case (let prefix?, nil): .prefix(prefix)
                case (nil, let regex?): .regex(regex)
                case (nil, nil), (_?, _?): nil
                }
            })
        return others.rule({ $0 != nil }, wrong: "needs exactly one test", right: "use prefix or regex").map { $0! }
            .orShort(word) { $0 }
    }()

    private static let word = {
        let noun = "a string, true or false"
        let text = Schema<String>.matchText
        return Schema(.scalar(noun)) { node, reader in
            if case .boolean(let isThere) = node.content { return isThere ? .present : .absent }
            if case .string = node.content { return text.read(node, &reader).map { .equal($0) } }
            reader.report(at: node.offset, "found \(node.kind)", "use \(noun)")
            return nil
        }
    }()
}

extension Schema where Value == String {
    /// The schema of the `path` object in a route's `match`.
    static let matchedPath = object(
        .required("regex", .pattern, "Regular expression that must match the whole normalized path.")
            .example("\"/users/[0-9]+\""), make: { $0 })

    fileprivate static var matchText: Schema {
        let noun = "a string of at most 1024 bytes"
        return text(noun) { text throws(SchemaValueError) in
            guard text.utf8.count <= 1024 else { throw SchemaValueError(wrong: "the string is too long", right: "use \(noun)") }
            return text
        }
    }

    fileprivate static var pattern: Schema {
        let noun = "a regular expression such as \"/users/[0-9]+\""
        let text = text(noun) { text throws(SchemaValueError) in
            do throws(RegexSyntaxError) {
                _ = try LinearRegex(text)
                return text
            } catch {
                throw SchemaValueError(wrong: "\(quoted(text)) is not a regular expression", right: error.description)
            }
        }
        return Schema(text.shape, write: text.write) { node, reader in
            if let escape = reader.lostEscape(in: node) {
                reader.report(
                    at: node.offset, "\(quoted("\\" + escape)) means \(quoted(escape)) in a JSON5 string",
                    "write the backslash twice, or use a class such as [0-9] or [.]")
                return nil
            }
            return text.read(node, &reader)
        }
    }
}

extension SchemaReader {
    /// Returns the first character in a string literal that looks like a regex escape but has only one backslash, as in
    /// `\d`. JSON5 does not preserve such a backslash.
    fileprivate func lostEscape(in node: JSON5Value) -> String? {
        var literal = literal(of: node)
        while let start = literal.firstIndex(of: .backslash), let next = literal[(start + 1)...].first {
            if "dDwWsSbB.+*?()[]{}|^-/".utf8.contains(next) { return String(decoding: [next], as: UTF8.self) }
            literal = literal[(start + 2)...]
        }
        return nil
    }
}
