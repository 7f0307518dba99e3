import HTTP

/// A set of texts, such as the paths of a route, as an automaton that reads one byte at a time.
struct TextPattern {
    final class Expression: Sendable {
        let regex: LinearRegex
        let classStarts: [UInt8]

        init(_ regex: LinearRegex) { (self.regex, classStarts) = (regex, regex.classStarts) }
    }

    enum Piece {
        /// The text is never empty.
        case literal([UInt8])
        /// The rest of the text.
        case expression(Expression)
        /// One segment of a path, which is not empty.
        case segment(Expression)
    }

    /// What may follow the last piece.
    enum Rest { case nothing, anything, segments }

    struct State: Hashable {
        /// Beyond the number of pieces, any further bytes match.
        fileprivate var piece: Int
        fileprivate var offset: Int = 0
        fileprivate var progress: RegexProgress?
    }

    let pieces: [Piece]
    var rest: Rest = .nothing
    var ignoresCase: Bool = false

    var start: State { state(at: 0) }

    /// Returns nil if no text that continues with `byte` matches.
    func advance(_ current: State, by byte: UInt8) -> State? {
        guard current.piece < pieces.count else {
            if acceptsAnyRest(current) { return current }
            return rest == .segments && byte == .slash ? State(piece: pieces.count + 1) : nil
        }
        switch pieces[current.piece] {
        case .literal(let text):
            let wanted: UInt8 = text[current.offset]
            guard byte == wanted || ignoresCase && byte.lowercased == wanted.lowercased else { return nil }
            return current.offset + 1 < text.count
                ? State(piece: current.piece, offset: current.offset + 1) : state(at: current.piece + 1)
        case .segment where byte == .slash:
            return endsPiece(current) ? advance(state(at: current.piece + 1), by: byte) : nil
        case .expression(let expression), .segment(let expression):
            let progress: RegexProgress = current.progress ?? expression.regex.start
            return expression.regex.advance(progress, by: byte, ignoringCase: ignoresCase).map { next in
                State(piece: current.piece, progress: next)
            }
        }
    }

    func accepts(_ state: State) -> Bool {
        state.piece >= pieces.count || state.piece == pieces.count - 1 && endsPiece(state)
    }

    func accepts(_ text: some Sequence<UInt8>) -> Bool {
        text.reduce(Optional(start)) { state, byte in state.flatMap { advance($0, by: byte) } }.map(accepts) == true
    }

    func acceptsAnyRest(_ state: State) -> Bool { state.piece > pieces.count }

    /// Returns the byte that must come next, apart from its case, or nil if there is a choice.
    func requiredByte(in state: State) -> UInt8? {
        guard state.piece < pieces.count, case .literal(let text) = pieces[state.piece] else { return nil }
        return text[state.offset]
    }

    /// Returns the bytes that lead to another state than their predecessor, and possibly more.
    func classStarts(in state: State) -> [UInt8] {
        guard state.piece < pieces.count else { return [] }
        let starts: [UInt8] =
            switch pieces[state.piece] {
            case .literal(let text): [text[state.offset], text[state.offset] &+ 1]
            case .expression(let expression), .segment(let expression): expression.classStarts
            }
        return ignoresCase ? starts.flatMap { [$0.lowercased, $0.uppercased] } : starts
    }

    private func state(at piece: Int) -> State {
        State(piece: piece == pieces.count && rest == .anything ? piece + 1 : piece)
    }

    private func endsPiece(_ state: State) -> Bool {
        switch pieces[state.piece] {
        case .literal: false
        case .expression(let expression): (state.progress ?? expression.regex.start).isMatch
        case .segment: state.progress?.isMatch == true
        }
    }
}

extension TextPattern {
    init(_ text: String, rest: Rest = .nothing) {
        self.init(pieces: text.isEmpty ? [] : [.literal(Array(text.utf8))], rest: rest)
    }
}
