import HTTP
import Model
import Posix

extension Schema where Value == String {
    /// The schema of a route's path, whose segments may be parameters such as `{id}` or `{id:[0-9]+}`.
    static var pathPattern: Schema {
        let literalPath = routePath
        return Schema(literalPath.shape, write: literalPath.write) { node, reader in
            guard let text = node.string, text.hasPrefix("/"), text.utf8.contains(UInt8(ascii: "{")),
                text.utf8.count <= 1024
            else { return literalPath.read(node, &reader) }
            var pattern = PathPattern(text)
            do throws(SchemaValueError) {
                try pattern.checkParameters()
            } catch {
                reader.report(at: node.offset, error.message, error.hint)
                return nil
            }
            if pattern.segments.contains(where: { $0.regex != nil }), reader.reportsDroppedEscape(in: node) {
                return nil
            }
            for regex in pattern.segments.compactMap(\.regex) { reader.warnOfEscapedRange(in: regex, at: node.offset) }
            for (name, index) in pattern.parameters { pattern.segments[index] = .literal(name) }
            let literals = JSON5Value(content: .string(pattern.description), offset: node.offset, end: node.end)
            return literalPath.read(literals, &reader).map { _ in text }
        }
    }
}

extension PathPattern {
    private static let maxParameters = 16

    fileprivate func checkParameters() throws(SchemaValueError) {
        for segment in segments { try segment.check() }
        let names = parameters.map(\.name)
        guard names.count <= Self.maxParameters else {
            throw SchemaValueError(
                message: "found \(names.count) parameters", hint: "use at most \(Self.maxParameters)")
        }
        guard Set(names).count == names.count else {
            throw SchemaValueError(message: "two parameters have the same name", hint: "rename one of them")
        }
    }
}

extension PathPattern.Segment {
    fileprivate func check() throws(SchemaValueError) {
        let wholeSegmentHint = "use a regex for the whole segment, as in \"/files/{name:.+[.]pdf}\""
        let restHint = "remove it: a path also matches everything below it, which {rest} inserts"
        switch self {
        case .literal(let text):
            guard text.contains("{") else { return }
            throw SchemaValueError(message: "\(quoted(text)) is only partly a parameter", hint: wholeSegmentHint)
        case .parameter(let name, let regex):
            if name.contains("}") {
                throw SchemaValueError(message: "one segment has several parameters", hint: wholeSegmentHint)
            }
            if name == "rest" || name.contains("*") || name.hasSuffix("...") || name.hasSuffix("+")
                || regex == ".*" || regex == "path"
            {
                throw SchemaValueError(message: "a parameter matches only one segment", hint: restHint)
            }
            guard name.utf8.count <= 64, name.first?.isLetter == true,
                name.utf8.allSatisfy({ $0.isASCIILetterOrDigit || "_-".utf8.contains($0) })
            else {
                throw SchemaValueError(
                    message: "\(quoted(name)) is not a parameter name", hint: "use a name such as {id} or {user_id}")
            }
            if Template.isReserved(name) {
                throw SchemaValueError(message: "{\(name)} is a built-in placeholder", hint: "use another name")
            }
            if let regex { try Self.check(regex: regex) }
        }
    }

    private static func check(regex: String) throws(SchemaValueError) {
        if regex.isEmpty {
            throw SchemaValueError(message: "an empty regex matches no segment", hint: "remove the colon, as in {id}")
        }
        if ["int", "long", "uuid", "guid", "str", "string", "slug"].contains(regex) {
            throw SchemaValueError(
                message: "\(quoted(regex)) is read as a regular expression, not as a type",
                hint: "use a regex, as in {id:[0-9]+}, or just {id}")
        }
        if regex.replacing("[^/", with: "").contains("/") {
            throw SchemaValueError(
                message: "a parameter matches only one segment, so its regex cannot match a slash",
                hint: "use match: { path: { regex: \"…\" } } for the whole path")
        }
        do throws(RegexSyntaxError) {
            _ = try LinearRegex(regex)
        } catch {
            throw SchemaValueError(message: "\(quoted(regex)) is not a regular expression", hint: error.description)
        }
    }
}

extension JSON5Value {
    /// The names of the parameters that all paths of this route have.
    var pathParameters: Set<String> {
        let paths = self["path"]?.listElements.compactMap(\.string) ?? []
        guard paths.allSatisfy({ $0.utf8.contains(UInt8(ascii: "{")) }) else { return [] }
        let names = paths.map { Set(PathPattern($0).parameters.map(\.name)) }
        return names.dropFirst().reduce(names.first ?? []) { $0.intersection($1) }
    }
}
