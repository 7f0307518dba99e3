import HTTP

/// Finds a shortest text that matches some patterns and none of some others, by running them side by side.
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

    private let patterns: [TextPattern]
    private let requiredCount: Int
    private let alphabet: Alphabet

    init(matching required: [TextPattern], avoiding avoided: [TextPattern], in alphabet: Alphabet) {
        (patterns, requiredCount) = (required + avoided, required.count)
        self.alphabet = alphabet
    }

    /// Returns nil if there is no such text, or if the budget is exhausted.
    func shortestText(within budget: WorkBudget) -> String? {
        var found: [(states: States, previous: Int, byte: UInt8)] = [(patterns.map(\.start), -1, 0)]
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
                guard let next = advance(states, by: byte), seen.insert(next).inserted else { continue }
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

    private func advance(_ states: States, by byte: UInt8) -> States? {
        var next: States = states
        for index in patterns.indices {
            next[index] = states[index].flatMap { state in patterns[index].advance(state, by: byte) }
            let isLost: Bool =
                index < requiredCount ? next[index] == nil : next[index].map(patterns[index].acceptsAnyRest) == true
            if isLost { return nil }
        }
        return next
    }

    /// Returns at least one byte for each way in which the patterns can go on.
    private func candidates(after states: States) -> [UInt8] {
        for index in 0..<requiredCount {
            guard let byte = states[index].flatMap(patterns[index].requiredByte) else { continue }
            return patterns[index].ignoresCase ? [byte, byte.lowercased, byte.uppercased] : [byte]
        }
        let starts: [UInt8] = zip(patterns, states).flatMap { pattern, state in state.map(pattern.classStarts) ?? [] }
        var bytes: [UInt8] = []
        for start in Self.preferredBytes + starts {
            if let byte = alphabet.next[Int(start)], !bytes.contains(byte) { bytes.append(byte) }
        }
        return bytes
    }
}
