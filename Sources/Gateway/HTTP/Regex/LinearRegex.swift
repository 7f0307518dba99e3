/// A regular expression that matches whole strings in time linear in their length.
///
/// It is a Glushkov automaton, an NFA without epsilon transitions. Each state is a position in the expression together
/// with the bytes allowed there, and matching tracks all active states at once.
public struct LinearRegex: Sendable {
    static let maxPositions = 128

    struct Position: Sendable {
        var bytes: RegexByteClass
        /// The positions in the regular expression (NFA states) that may match the byte after this position's.
        var follow = RegexPositionSet()
    }

    private(set) var positions: [Position] = []
    private(set) var first = RegexPositionSet()
    private(set) var last = RegexPositionSet()
    private(set) var matchesEmpty = false

    public init(_ source: String) throws(RegexSyntaxError) {
        let fragment = try add(RegexParser.parse(source).node)
        (first, last, matchesEmpty) = (fragment.first, fragment.last, fragment.isOptional)
    }

    /// Whether a class has a range such as `[\.-9]`, which versions up to 0.3.0 read as three characters.
    public static func hasEscapedRange(_ source: String) -> Bool {
        source.utf8.contains(.backslash) && (try? RegexParser.parse(source))?.hasEscapedRange == true
    }

    private struct Fragment {
        var first = RegexPositionSet()
        var last = RegexPositionSet()
        var isOptional = true
    }

    private mutating func add(_ node: RegexNode) throws(RegexSyntaxError) -> Fragment {
        switch node {
        case .byte(let bytes):
            guard positions.count < LinearRegex.maxPositions else { throw .tooLong }
            let position = RegexPositionSet(positions.count)
            positions.append(Position(bytes: bytes))
            return Fragment(first: position, last: position, isOptional: false)
        case .sequence(let nodes):
            var result = Fragment()
            for node in nodes { concatenate(&result, try add(node)) }
            return result
        case .alternation(let nodes):
            var result = Fragment(isOptional: false)
            for node in nodes {
                let fragment = try add(node)
                result.first.formUnion(fragment.first)
                result.last.formUnion(fragment.last)
                result.isOptional = result.isOptional || fragment.isOptional
            }
            return result
        case .repeated(let node, let minCount, let maxCount): return try add(node, from: minCount, to: maxCount)
        }
    }

    private mutating func add(_ node: RegexNode, from minCount: Int, to maxCount: Int?) throws(RegexSyntaxError)
        -> Fragment
    {
        var result = Fragment()
        let copies = maxCount ?? max(1, minCount)
        for copy in 0..<copies {
            let previousCount = positions.count
            var fragment = try add(node)
            // The repeated subexpression matches only the empty string, so repeating it changes nothing.
            if positions.count == previousCount { return fragment }
            if maxCount == nil, copy == copies - 1 { link(fragment.last, to: fragment.first) }
            fragment.isOptional = fragment.isOptional || copy >= minCount
            concatenate(&result, fragment)
        }
        return result
    }

    private mutating func concatenate(_ result: inout Fragment, _ next: Fragment) {
        link(result.last, to: next.first)
        if result.isOptional { result.first.formUnion(next.first) }
        if next.isOptional { result.last.formUnion(next.last) } else { result.last = next.last }
        result.isOptional = result.isOptional && next.isOptional
    }

    private mutating func link(_ ends: RegexPositionSet, to starts: RegexPositionSet) {
        var ends = ends
        while let position = ends.popFirst() { positions[position].follow.formUnion(starts) }
    }
}

/// A `LinearRegex` in arena memory, which workers can match without allocating.
public struct CompiledRegex {
    fileprivate let positions: UnsafeBufferPointer<LinearRegex.Position>
    fileprivate let first: RegexPositionSet
    fileprivate let last: RegexPositionSet
    fileprivate let matchesEmpty: Bool

    init(_ regex: LinearRegex, in arena: MemoryArena) {
        positions = arena.copy(regex.positions)
        first = regex.first
        last = regex.last
        matchesEmpty = regex.matchesEmpty
    }

    /// Compiles a regular expression into the arena.
    ///
    /// - Parameter source: A regular expression that configuration validation has already accepted.
    public init(source: String, in arena: MemoryArena) {
        guard let regex = try? LinearRegex(source) else { preconditionFailure("the regex was validated earlier") }
        self.init(regex, in: arena)
    }

    @inline(__always)
    public func matches(_ text: some Sequence<UInt8>, ignoringCase: Bool = false) -> Bool {
        var state = RegexMatchState(self)
        for byte in text {
            guard ignoringCase ? state.advance(byte.lowercased, or: byte.uppercased) : state.advance(byte, or: byte)
            else {
                return false
            }
        }
        return state.isAccepting
    }
}

extension LinearRegex {
    /// Whether some part of the regular expression accepts an uppercase letter but not its lowercase form. Only then
    /// can ignoring case change the result for a lowercase string.
    public var requiresUppercase: Bool {
        positions.contains { position in
            (UInt8(ascii: "A")...UInt8(ascii: "Z")).contains {
                position.bytes.contains($0) && !position.bytes.contains($0.lowercased)
            }
        }
    }

    /// Returns a shortest match that continues `prefix` with printable characters, or nil if there is none.
    public func example(startingWith prefix: String) -> String? {
        var (next, isMatch) = (first, matchesEmpty)
        for byte in prefix.utf8 {
            var candidates = next
            (next, isMatch) = (RegexPositionSet(), false)
            while let index = candidates.popFirst() {
                guard positions[index].bytes.contains(byte) else { continue }
                next.formUnion(positions[index].follow)
                isMatch = isMatch || last.contains(index)
            }
        }
        if isMatch { return prefix }
        var queue = [(text: prefix, next: next)][...]
        var visited = RegexPositionSet()
        while var entry = queue.popFirst() {
            while let index = entry.next.popFirst() {
                guard !visited.contains(index),
                    let byte = Self.exampleBytes.first(where: positions[index].bytes.contains)
                else { continue }
                visited.formUnion(RegexPositionSet(index))
                let text = entry.text + String(UnicodeScalar(byte))
                if last.contains(index) { return text }
                queue.append((text, positions[index].follow))
            }
        }
        return nil
    }

    private static let exampleBytes: [UInt8] = Array("x1".utf8) + Array(0x21...0x7e)

    /// Whether the whole of `text` matches. This allocates, so do not call it on the hot path.
    public func matches(_ text: String) -> Bool {
        let arena = MemoryArena()
        return withExtendedLifetime(arena) { CompiledRegex(self, in: arena).matches(text.utf8) }
    }
}

/// The active states of the automaton while it consumes one string.
private struct RegexMatchState {
    private let regex: CompiledRegex
    private var next: RegexPositionSet
    private var isMatch: Bool

    init(_ regex: CompiledRegex) {
        self.regex = regex
        next = regex.first
        isMatch = regex.matchesEmpty
    }

    /// Whether the input consumed so far is a match.
    var isAccepting: Bool { isMatch }

    /// Advances the regex match by one input byte, which may match as either `byte` or `other`, such as its other
    /// letter case. Returns false once the input can no longer match.
    mutating func advance(_ byte: UInt8, or other: UInt8) -> Bool {
        var candidates = next
        next = RegexPositionSet()
        isMatch = false
        while let index = candidates.popFirst() {
            let position = regex.positions[index]
            guard position.bytes.contains(byte) || position.bytes.contains(other) else { continue }
            next.formUnion(position.follow)
            isMatch = isMatch || regex.last.contains(index)
        }
        return isMatch || !next.isEmpty
    }
}

/// A bit set of up to 128 positions in a `LinearRegex`.
struct RegexPositionSet: Hashable, Sendable {
    private var low: UInt64 = 0
    private var high: UInt64 = 0

    init() {}

    init(_ position: Int) {
        if position < 64 { low = 1 << UInt64(position) } else { high = 1 << UInt64(position - 64) }
    }

    var isEmpty: Bool { low | high == 0 }

    func contains(_ position: Int) -> Bool {
        (position < 64 ? low >> UInt64(position) : high >> UInt64(position - 64)) & 1 == 1
    }

    mutating func formUnion(_ other: RegexPositionSet) {
        low |= other.low
        high |= other.high
    }

    mutating func popFirst() -> Int? {
        if low != 0 {
            defer { low &= low - 1 }
            return low.trailingZeroBitCount
        }
        if high == 0 { return nil }
        defer { high &= high - 1 }
        return 64 + high.trailingZeroBitCount
    }
}

/// A set of byte values, used as a character class in regular expressions.
struct RegexByteClass: Equatable, Sendable {
    private var words: InlineArray<4, UInt64> = [0, 0, 0, 0]

    init() {}

    init(_ bytes: some Sequence<UInt8>) {
        for byte in bytes { words[Int(byte >> 6)] |= 1 << UInt64(byte & 63) }
    }

    @inline(__always)
    func contains(_ byte: UInt8) -> Bool { words[Int(byte >> 6)] >> UInt64(byte & 63) & 1 == 1 }

    static func == (left: Self, right: Self) -> Bool {
        left.words.indices.allSatisfy { index in left.words[index] == right.words[index] }
    }

    mutating func formUnion(_ other: RegexByteClass) {
        for index in words.indices { words[index] |= other.words[index] }
    }

    var inverted: RegexByteClass {
        var inverted = self
        for index in words.indices { inverted.words[index] = ~words[index] }
        return inverted
    }
}
