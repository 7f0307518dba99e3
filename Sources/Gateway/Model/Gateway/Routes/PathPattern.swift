import HTTP

/// A route's path split into segments, some of which may be parameters, as in `/users/{id:[0-9]+}/orders`.
package struct PathPattern: Hashable, Sendable, CustomStringConvertible {
    package enum Segment: Hashable, Sendable {
        /// Literal text. An empty last segment stands for a trailing slash.
        case literal(String)
        /// Matches one non-empty segment, which must match `regex` if there is one.
        case parameter(name: String, regex: String?)
    }

    package var segments: [Segment] = []

    /// Splits a path that starts with a slash. Slashes between braces belong to a regular expression.
    package init(_ path: String) {
        var rest: Substring.UTF8View = path[...].utf8
        repeat { segments.append(Segment(Array(Self.popSegment(of: &rest)))) } while !rest.isEmpty
    }

    /// Removes the slash and the segment with which `path` starts, and returns the segment.
    static func popSegment(of path: inout Substring.UTF8View) -> Substring.UTF8View {
        var (depth, previous): (Int, UInt8) = (0, .slash)
        let segment: Substring.UTF8View = path.dropFirst().prefix { byte in
            defer { previous = byte }
            if previous != .backslash, byte == UInt8(ascii: "{") { depth += 1 }
            if previous != .backslash, byte == UInt8(ascii: "}") { depth = max(0, depth - 1) }
            return byte != .slash || depth > 0
        }
        path = path[segment.endIndex...]
        return segment
    }

    /// The name of each parameter with the index of its segment.
    package var parameters: [(name: String, index: Int)] {
        segments.enumerated().compactMap { index, segment in segment.parameterName.map { ($0, index) } }
    }

    /// The segments that precede `{rest}`, which are all except a trailing slash.
    package var prefixSegments: ArraySlice<Segment> { segments.dropLast(segments.last == .literal("") ? 1 : 0) }

    package var description: String {
        segments.map { segment in
            switch segment {
            case .literal(let text): "/" + text
            case .parameter(let name, let regex): "/{\(name)\(regex.map { ":" + $0 } ?? "")}"
            }
        }.joined()
    }
}

extension PathPattern.Segment {
    fileprivate init(_ text: [UInt8]) {
        guard text.first == UInt8(ascii: "{"), text.last == UInt8(ascii: "}") else {
            self = .literal(String(decoding: text, as: UTF8.self))
            return
        }
        let parts = text.dropFirst().dropLast().split(separator: .colon, maxSplits: 1, omittingEmptySubsequences: false)
            .map { String(decoding: $0, as: UTF8.self) }
        self = .parameter(name: parts[0], regex: parts.dropFirst().first)
    }

    /// The literal text as it appears in a normalized request path, or nil for a parameter.
    package var label: [UInt8]? {
        switch self {
        case .literal(let text):
            text.utf8.contains(.percent)
                ? Array(PathNormalizer.normalizedForm(of: "/" + text).dropFirst()) : Array(text.utf8)
        case .parameter: nil
        }
    }

    package var parameterName: String? {
        switch self {
        case .literal: nil
        case .parameter(let name, _): name
        }
    }

    package var regex: String? {
        switch self {
        case .literal: nil
        case .parameter(_, let regex): regex
        }
    }
}
