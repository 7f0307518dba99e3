extension Collection {
    /// Splits the collection into chunks of `count` elements. The last chunk may be shorter.
    package func pieces(of count: Int) -> [SubSequence] {
        precondition(count > 0)
        var pieces: [SubSequence] = []
        var rest = self[...]
        while !rest.isEmpty {
            pieces.append(rest.prefix(count))
            rest = rest.dropFirst(count)
        }
        return pieces
    }
}
