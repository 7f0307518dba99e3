extension String {
    /// The longest beginning that fits, in whole scalars: a text for people must not make a command unreadable.
    package func cutOff(atBytes limit: Int) -> String {
        if utf8.count <= limit { return self }
        var end = utf8.index(startIndex, offsetBy: limit)
        while end > startIndex, end.samePosition(in: unicodeScalars) == nil { end = utf8.index(before: end) }
        return String(self[..<end])
    }
}
