/// A regular expression that matches whole strings in time linear in their length.
///
/// It is a Glushkov automaton, an NFA without epsilon transitions. Each state is a position in the expression together
/// with the bytes allowed there, and matching tracks all active states at once.
package struct LinearRegex: Sendable {
    static let maximumPlaces = 128

    struct Position: Sendable {
        var bytes: ByteClass
        /// The positions that may follow this one.
        var next = RegexPositionSet()
    }

    private(set) var places: [Position] = []
    private(set) var first = RegexPositionSet()
    private(set) var last = RegexPositionSet()
    private(set) var takesEmpty = false

    package init(_ source: String) throws(RegexSyntaxError) {
        let part = try add(RegexParser.parse(source))
        (first, last, takesEmpty) = (part.first, part.last, part.isOptional)
    }

    private struct Fragment {
        var first = RegexPositionSet()
        var last = RegexPositionSet()
        var isOptional = true
    }

    private mutating func add(_ node: RegexNode) throws(RegexSyntaxError) -> Fragment {
        switch node {
        case .byte(let bytes):
            guard places.count < LinearRegex.maximumPlaces else { throw .tooLong }
            let place = RegexPositionSet(places.count)
            places.append(Position(bytes: bytes))
            return Fragment(first: place, last: place, isOptional: false)
        case .sequence(let nodes):
            var whole = Fragment()
            for node in nodes { join(&whole, try add(node)) }
            return whole
        case .choice(let nodes):
            var whole = Fragment(isOptional: false)
            for node in nodes {
                let part = try add(node)
                whole.first.formUnion(part.first)
                whole.last.formUnion(part.last)
                whole.isOptional = whole.isOptional || part.isOptional
            }
            return whole
        case .repeated(let node, let least, let most): return try add(node, from: least, to: most)
        }
    }

    private mutating func add(_ node: RegexNode, from least: Int, to most: Int?) throws(RegexSyntaxError) -> Fragment {
        var whole = Fragment()
        let copies = most ?? max(1, least)
        for copy in 0..<copies {
            let former = places.count
            var part = try add(node)
            // The operand matches only the empty string, so repeating it changes nothing.
            if places.count == former { return part }
            if most == nil, copy == copies - 1 { link(part.last, to: part.first) }
            part.isOptional = part.isOptional || copy >= least
            join(&whole, part)
        }
        return whole
    }

    private mutating func join(_ whole: inout Fragment, _ next: Fragment) {
        link(whole.last, to: next.first)
        if whole.isOptional { whole.first.formUnion(next.first) }
        if next.isOptional { whole.last.formUnion(next.last) } else { whole.last = next.last }
        whole.isOptional = whole.isOptional && next.isOptional
    }

    private mutating func link(_ ends: RegexPositionSet, to starts: RegexPositionSet) {
        var ends = ends
        while let place = ends.popFirst() { places[place].next.formUnion(starts) }
    }
}

/// A `LinearRegex` in arena memory, which workers can match without allocating.
struct CompiledRegex {
    fileprivate let places: UnsafeBufferPointer<LinearRegex.Position>
    fileprivate let first: RegexPositionSet
    fileprivate let last: RegexPositionSet
    fileprivate let takesEmpty: Bool

    init(_ pattern: LinearRegex, in memory: MemoryArena) {
        places = memory.copy(pattern.places)
        first = pattern.first
        last = pattern.last
        takesEmpty = pattern.takesEmpty
    }

    /// - Parameter source: A regular expression that configuration validation has already accepted.
    init(source: String, in memory: MemoryArena) {
        guard let pattern = try? LinearRegex(source) else { preconditionFailure("the regex was validated earlier") }
        self.init(pattern, in: memory)
    }

    @inline(__always)
    func matches(_ text: some Sequence<UInt8>, ignoringCase: Bool = false) -> Bool {
        var run = RegexMatchState(self)
        for byte in text {
            guard ignoringCase ? run.take(byte.lowercased, or: byte.uppercased) : run.take(byte, or: byte) else {
                return false
            }
        }
        return run.isComplete
    }
}

extension LinearRegex {
    /// Whether some position accepts an uppercase letter but not its lowercase form. Only then can ignoring case change
    /// the result for a lowercase string.
    var demandsCapitals: Bool {
        places.contains { place in
            (UInt8(ascii: "A")...UInt8(ascii: "Z")).contains {
                place.bytes.contains($0) && !place.bytes.contains($0.lowercased)
            }
        }
    }

    /// Whether the whole of `text` matches. This allocates, so do not call it on the hot path.
    package func matches(_ text: String) -> Bool {
        let memory = MemoryArena()
        return withExtendedLifetime(memory) { CompiledRegex(self, in: memory).matches(text.utf8) }
    }
}

/// The active states of the automaton while it consumes one string.
private struct RegexMatchState {
    private let plan: CompiledRegex
    private var next: RegexPositionSet
    private var isMatch: Bool

    init(_ plan: CompiledRegex) {
        self.plan = plan
        next = plan.first
        isMatch = plan.takesEmpty
    }

    /// Whether the input consumed so far is a match.
    var isComplete: Bool { isMatch }

    /// Consumes one input byte, which may match as either `byte` or `other`. Returns false once no continuation can
    /// match.
    mutating func take(_ byte: UInt8, or other: UInt8) -> Bool {
        var candidates = next
        next = RegexPositionSet()
        isMatch = false
        while let index = candidates.popFirst() {
            let place = plan.places[index]
            guard place.bytes.contains(byte) || place.bytes.contains(other) else { continue }
            next.formUnion(place.next)
            isMatch = isMatch || plan.last.contains(index)
        }
        return isMatch || !next.isEmpty
    }
}

/// A bit set of up to 128 positions in a `LinearRegex`.
struct RegexPositionSet: Sendable {
    private var low: UInt64 = 0
    private var high: UInt64 = 0

    init() {}

    init(_ place: Int) {
        if place < 64 { low = 1 << UInt64(place) } else { high = 1 << UInt64(place - 64) }
    }

    var isEmpty: Bool { low | high == 0 }

    func contains(_ place: Int) -> Bool {
        (place < 64 ? low >> UInt64(place) : high >> UInt64(place - 64)) & 1 == 1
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
struct ByteClass: Sendable {
    private var words: InlineArray<4, UInt64> = [0, 0, 0, 0]

    init() {}

    init(_ bytes: some Sequence<UInt8>) {
        for byte in bytes { words[Int(byte >> 6)] |= 1 << UInt64(byte & 63) }
    }

    @inline(__always)
    func contains(_ byte: UInt8) -> Bool { words[Int(byte >> 6)] >> UInt64(byte & 63) & 1 == 1 }

    mutating func formUnion(_ other: ByteClass) {
        for index in words.indices { words[index] |= other.words[index] }
    }

    var inverted: ByteClass {
        var inverted = self
        for index in words.indices { inverted.words[index] = ~words[index] }
        return inverted
    }
}
