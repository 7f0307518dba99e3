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
        var (text, depth) = ([UInt8](), 0)
        for byte in path.utf8.dropFirst() {
            if byte == .slash, depth == 0 {
                segments.append(Segment(text))
                text = []
                continue
            }
            if text.last != .backslash {
                if byte == UInt8(ascii: "{") { depth += 1 }
                if byte == UInt8(ascii: "}") { depth = max(0, depth - 1) }
            }
            text.append(byte)
        }
        segments.append(Segment(text))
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
