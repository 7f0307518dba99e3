import HTTP

/// Lazily decodes the name or value of a query parameter: percent escapes are resolved and `+` becomes a space.
struct DecodedQueryComponent: Sequence, IteratorProtocol {
    let encoded: UnsafeRawBufferPointer
    private var position = 0

    private let plus: UInt8

    /// - Parameter plus: What a plus sign stands for, which in a path is itself.
    init(_ encoded: UnsafeRawBufferPointer, plus: UInt8 = .space) { (self.encoded, self.plus) = (encoded, plus) }

    /// Returns the value of the first query parameter called `name` that `isAccepted`, or nil if there is none. A
    /// parameter without `=` has an empty value.
    static func value(
        of name: UnsafeRawBufferPointer, in query: UnsafeRawBufferPointer,
        where isAccepted: (DecodedQueryComponent) -> Bool = { _ in true }
    ) -> DecodedQueryComponent? {
        var start = 0
        while start < query.count {
            let end = query[start...].firstIndex(of: UInt8(ascii: "&")) ?? query.count
            let nameEnd = query[start..<end].firstIndex(of: UInt8(ascii: "=")) ?? end
            if DecodedQueryComponent(UnsafeRawBufferPointer(rebasing: query[start..<nameEnd])).elementsEqual(name) {
                let value: DecodedQueryComponent = DecodedQueryComponent(
                    UnsafeRawBufferPointer(rebasing: query[Swift.min(nameEnd + 1, end)..<end]))
                if isAccepted(value) { return value }
            }
            start = end + 1
        }
        return nil
    }

    mutating func next() -> UInt8? {
        guard position < encoded.count else { return nil }
        let byte = encoded[position]
        position += 1
        if byte == UInt8(ascii: "+") { return plus }
        guard byte == .percent, position + 2 <= encoded.count, let high = encoded[position].hexadecimalValue,
            let low = encoded[position + 1].hexadecimalValue
        else { return byte }
        position += 2
        return high << 4 | low
    }
}
