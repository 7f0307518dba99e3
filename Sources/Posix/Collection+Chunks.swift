extension Collection {
    /// Splits the collection into chunks of `count` elements. The last chunk may be shorter.
    public func chunks(of count: Int) -> [SubSequence] {
        precondition(count > 0)
        var chunks: [SubSequence] = []
        var rest = self[...]
        while !rest.isEmpty {
            chunks.append(rest.prefix(count))
            rest = rest.dropFirst(count)
        }
        return chunks
    }
}
