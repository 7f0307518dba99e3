extension String {
    /// Returns the longest prefix of whole Unicode scalars that fits into `limit` UTF-8 bytes. This keeps free-form
    /// text within the limits that the decoder of a replicated command enforces.
    public func truncated(toBytes limit: Int) -> String {
        if utf8.count <= limit { return self }
        var end = utf8.index(startIndex, offsetBy: limit)
        while end > startIndex, end.samePosition(in: unicodeScalars) == nil { end = utf8.index(before: end) }
        return String(self[..<end])
    }
}
