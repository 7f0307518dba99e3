/// How far a `LinearRegex` has got in a text. Texts with equal progress have the same continuations, so a search for
/// matching texts needs to follow only one of them.
public struct RegexProgress: Hashable, Sendable {
    fileprivate var next: RegexPositionSet
    /// Whether the text so far is a match.
    public fileprivate(set) var isMatch: Bool
}

extension LinearRegex {
    public var start: RegexProgress { RegexProgress(next: first, isMatch: matchesEmpty) }

    /// Returns nil if no text that continues with `byte` matches.
    public func advance(_ progress: RegexProgress, by byte: UInt8, ignoringCase: Bool) -> RegexProgress? {
        let (one, other): (UInt8, UInt8) = ignoringCase ? (byte.lowercased, byte.uppercased) : (byte, byte)
        var candidates: RegexPositionSet = progress.next
        var result: RegexProgress = RegexProgress(next: RegexPositionSet(), isMatch: false)
        while let index = candidates.popFirst() {
            guard positions[index].bytes.contains(one) || positions[index].bytes.contains(other) else { continue }
            result.next.formUnion(positions[index].follow)
            result.isMatch = result.isMatch || last.contains(index)
        }
        return result.isMatch || !result.next.isEmpty ? result : nil
    }

    /// The bytes that the expression tells apart from their predecessor.
    public var classStarts: [UInt8] {
        (1...UInt8.max).filter { byte in
            positions.contains { position in position.bytes.contains(byte) != position.bytes.contains(byte - 1) }
        }
    }
}
