import HTTP
import Model

/// A path template, in the form in which the router compares it.
struct OpenAPIPath: Hashable {
    /// The texts before, between and after the parameters of a segment. Their names do not affect what it matches.
    struct Segment: Hashable {
        let texts: [String]

        var isLiteral: Bool { texts.count == 1 }
        var isWholeParameter: Bool { texts == ["", ""] }

        func overlaps(_ other: Segment) -> Bool {
            if isLiteral { return other.matches(texts[0]) }
            if other.isLiteral { return matches(other.texts[0]) }
            // Parameters can take up whatever lies between the ends.
            let (start, otherStart): (String, String) = (texts[0], other.texts[0])
            let (end, otherEnd): (String, String) = (texts[texts.count - 1], other.texts[other.texts.count - 1])
            return (start.hasPrefix(otherStart) || otherStart.hasPrefix(start))
                && (end.hasSuffix(otherEnd) || otherEnd.hasSuffix(end))
        }

        private func matches(_ literal: String) -> Bool {
            if isLiteral { return literal == texts[0] }
            guard var rest = literal.removing(prefix: texts[0])?.removing(suffix: texts[texts.count - 1])?[...] else {
                return false
            }
            for text in texts.dropFirst().dropLast() {
                rest = rest.dropFirst()
                if text.isEmpty { continue }
                guard let found = rest.firstRange(of: text) else { return false }
                rest = rest[found.upperBound...]
            }
            return !rest.isEmpty
        }
    }

    private static let maxBytes: Int = 1024

    /// An empty last segment stands for a trailing slash.
    private(set) var segments: [Segment] = []
    /// The name of the first parameter in each segment, or an empty string.
    private var names: [String] = []

    init(_ template: String) throws(Unsupported) {
        guard template.utf8.count <= Self.maxBytes else {
            throw Unsupported("a path can have at most \(Self.maxBytes) bytes")
        }
        let pieces: [Substring] = template.split(separator: "/", omittingEmptySubsequences: false)
        // The router merges repeated slashes.
        for (index, piece) in pieces.enumerated() where !piece.isEmpty || index == pieces.count - 1 {
            try append(piece)
        }
    }

    static func == (one: OpenAPIPath, other: OpenAPIPath) -> Bool { one.segments == other.segments }

    func hash(into hasher: inout Hasher) { hasher.combine(segments) }

    /// The value for a route's `path`.
    var pattern: String {
        var used: Set<String> = []
        var pattern: PathPattern = PathPattern("/")
        pattern.segments = zip(segments, names).map { segment, name in
            if segment.isLiteral { return .literal(segment.texts[0]) }
            let regex: String = segment.texts.map(SearchExpression.escaping).joined(separator: ".+")
            return .parameter(
                name: Self.parameterName(like: name, &used), regex: segment.isWholeParameter ? nil : regex)
        }
        return pattern.description
    }

    /// The number of bytes that stand beside parameters in their segments.
    var affixBytes: Int {
        segments.filter { segment in !segment.isLiteral }.flatMap(\.texts).reduce(0) { sum, text in
            sum + text.utf8.count
        }
    }

    func prefix(_ count: Int) -> OpenAPIPath {
        var path: OpenAPIPath = self
        path.segments = Array(segments.prefix(count))
        path.names = Array(names.prefix(count))
        return path
    }

    /// Returns a path within this one that has all requests which the overlapping path `other` matches too.
    func narrowed(to other: OpenAPIPath) -> OpenAPIPath {
        var path: OpenAPIPath = self
        for (index, segment) in other.segments.enumerated() where segment.isLiteral || segments[index].isWholeParameter
        {
            path.segments[index] = segment
        }
        return path
    }

    private mutating func append(_ piece: Substring) throws(Unsupported) {
        var texts: [String] = []
        var parameters: [String] = []
        var rest: Substring = piece
        while let opening = rest.firstIndex(of: "{"), let closing = rest[opening...].firstIndex(of: "}") {
            texts.append(String(rest[..<opening]))
            parameters.append(String(rest[opening..<closing].dropFirst()))
            rest = rest[closing...].dropFirst()
        }
        texts.append(String(rest))
        guard !texts.contains(where: { text in text.contains("{") || text.contains("}") }) else {
            throw Unsupported("the path has a brace without its partner; correct it")
        }
        guard let normalized = Self.normalized(texts), normalized != ["."], normalized != [".."] else {
            throw Unsupported("no request can have this path; remove `.` and `..`, and write % as %25")
        }
        segments.append(Segment(texts: normalized))
        names.append(parameters.first ?? "")
    }

    /// Each text is normalized between two letters, because a dot beside a parameter is no dot segment.
    private static func normalized(_ texts: [String]) -> [String]? {
        let paths: [String] = texts.map { text in "/x\(text)x" }
        guard paths.allSatisfy(PathNormalizer.isValid) else { return nil }
        return paths.map { path in String(word: PathNormalizer.normalizedForm(of: path).dropFirst(2).dropLast()) }
    }

    private static func parameterName(like original: String, _ used: inout Set<String>) -> String {
        let bytes: [UInt8] = original.utf8.prefix(48).map { byte in
            byte.isASCIILetterOrDigit || byte == UInt8(ascii: "-") ? byte : UInt8(ascii: "_")
        }
        let start: String = String(word: bytes)
        let stem: String = start.first?.isLetter == true ? start : "p" + start
        var name: String = stem == "rest" || Template.isReserved(stem) ? stem + "_" : stem
        while !used.insert(name).inserted { name += "_" }
        return name
    }
}
