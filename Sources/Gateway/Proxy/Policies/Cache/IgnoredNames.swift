import HTTP

/// The names of the query parameters or cookies that a route leaves out of its cache key. A final `*` matches any
/// ending.
struct IgnoredNames {
    private let patterns: UnsafeBufferPointer<UnsafeRawBufferPointer>

    init(_ names: [String], in arena: MemoryArena) { patterns = arena.copy(names.map { arena.copy($0) }) }

    init() { patterns = UnsafeBufferPointer(start: nil, count: 0) }

    var isEmpty: Bool { patterns.isEmpty }

    /// Calls `body` with each `name=value` pair of a list that is not ignored.
    func forEachKeptPair(in list: UnsafeRawBufferPointer, separator: UInt8, _ body: (UnsafeRawBufferPointer) -> Void) {
        var rest = list[...]
        while !rest.isEmpty {
            let end = rest.firstIndex(of: separator) ?? rest.endIndex
            let pair = UnsafeRawBufferPointer(rebasing: rest[..<end].drop(while: \.isWhitespace))
            if !pair.isEmpty, !ignores(pair) { body(pair) }
            rest = rest[end...].dropFirst()
        }
    }

    private func ignores(_ pair: UnsafeRawBufferPointer) -> Bool {
        let equalsSign = UInt8(ascii: "=")
        let name = pair.prefix { $0 != equalsSign }
        let isListed = patterns.contains { pattern in
            pattern.last == UInt8(ascii: "*") ? name.starts(with: pattern.dropLast()) : name.elementsEqual(pattern)
        }
        // Some backends split at these characters too, and would find a second pair in `utm_id=1;page=2`.
        return isListed && !pair.drop { $0 != .semicolon && $0 != .comma && !$0.isWhitespace }.contains(equalsSign)
    }
}
