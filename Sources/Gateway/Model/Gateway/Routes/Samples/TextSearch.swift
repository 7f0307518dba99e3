import HTTP

/// Finds a short text that matches some patterns and none of some others, by running them side by side.
struct TextSearch {
    /// The bytes that a text may have where no pattern dictates one.
    struct Alphabet {
        /// For each byte, the next one that is allowed.
        fileprivate let next: [UInt8?]

        init(where isAllowed: (UInt8) -> Bool) {
            var next: [UInt8?] = Array(repeating: nil, count: 257)
            for byte in (0...UInt8.max).reversed() { next[Int(byte)] = isAllowed(byte) ? byte : next[Int(byte) + 1] }
            self.next = next
        }
    }

    /// The state of each pattern, or nil if it can no longer match.
    private typealias States = [TextPattern.State?]

    /// These come first, so that texts look ordinary. They also start the classes that letter case and slashes make.
    private static let preferredBytes: [UInt8] = Array("x1a/0A[{!".utf8)

    private static let maxGuessedBytes: Int = 8

    private let patterns: [TextPattern]
    private let requiredCount: Int
    private let alphabet: Alphabet

    init(matching required: [TextPattern], avoiding avoided: [TextPattern], in alphabet: Alphabet) {
        (patterns, requiredCount) = (required + avoided, required.count)
        self.alphabet = alphabet
    }

    /// Returns nil if there is no such text, or if the budget is exhausted.
    func text(within budget: WorkBudget) -> String? {
        straightforwardText(within: budget) ?? shortestText(within: budget)
    }

    /// Most texts need no search, because the first byte that fits leads to one each time.
    private func straightforwardText(within budget: WorkBudget) -> String? {
        var (states, next): (States, States) = (patterns.map(\.start), patterns.map(\.start))
        var (text, freeBytes): ([UInt8], Int) = ([], 0)
        while !isSolution(states) {
            let required: UInt8? = requiredByte(after: states)?.byte
            if required == nil { freeBytes += 1 }
            guard freeBytes <= Self.maxGuessedBytes,
                let byte = required.map({ advance(states, by: $0, into: &next) ? $0 : nil })
                    ?? Self.guessedBytes(after: text).first(where: { advance(states, by: $0, into: &next) })
            else { return nil }
            text.append(byte)
            swap(&states, &next)
        }
        return budget.spend(1 + text.count / 8) ? String(decoding: text, as: UTF8.self) : nil
    }

    /// A guess ends each segment of a path as soon as it can.
    private static func guessedBytes(after text: [UInt8]) -> [UInt8] {
        text.first == .slash ? [.slash] + preferredBytes.prefix(2) : Array(preferredBytes.prefix(2))
    }

    private func shortestText(within budget: WorkBudget) -> String? {
        var found: [(states: States, previous: Int, byte: UInt8)] = [(patterns.map(\.start), -1, 0)]
        var next: States = found[0].states
        var seen: Set<States> = []
        var position: Int = 0
        while position < found.count {
            let states: States = found[position].states
            if isSolution(states) {
                let steps = sequence(first: position) { found[$0].previous }.prefix { $0 > 0 }
                return String(decoding: steps.reversed().map { found[$0].byte }, as: UTF8.self)
            }
            let bytes: [UInt8] = candidates(after: states)
            guard budget.spend(bytes.count) else { return nil }
            for byte in bytes {
                guard advance(states, by: byte, into: &next), seen.insert(next).inserted else { continue }
                found.append((next, position, byte))
            }
            position += 1
        }
        return nil
    }

    private func isSolution(_ states: States) -> Bool {
        patterns.indices.allSatisfy { index in
            (states[index].map(patterns[index].accepts) == true) == (index < requiredCount)
        }
    }

    /// Returns false if no solution continues with `byte`.
    private func advance(_ states: States, by byte: UInt8, into next: inout States) -> Bool {
        for index in patterns.indices {
            next[index] = states[index].flatMap { state in patterns[index].advance(state, by: byte) }
            let isLost: Bool =
                index < requiredCount ? next[index] == nil : next[index].map(patterns[index].acceptsAnyRest) == true
            if isLost { return false }
        }
        return true
    }

    private func requiredByte(after states: States) -> (byte: UInt8, ignoresCase: Bool)? {
        for index in 0..<requiredCount {
            if let byte = states[index].flatMap(patterns[index].requiredByte) {
                return (byte, patterns[index].ignoresCase)
            }
        }
        return nil
    }

    /// Returns at least one byte for each way in which the patterns can go on.
    private func candidates(after states: States) -> [UInt8] {
        if let (byte, ignoresCase) = requiredByte(after: states) {
            return ignoresCase ? [byte, byte.lowercased, byte.uppercased] : [byte]
        }
        let starts: [UInt8] = zip(patterns, states).flatMap { pattern, state in state.map(pattern.classStarts) ?? [] }
        var bytes: [UInt8] = []
        for start in Self.preferredBytes + starts {
            if let byte = alphabet.next[Int(start)], !bytes.contains(byte) { bytes.append(byte) }
        }
        return bytes
    }
}
