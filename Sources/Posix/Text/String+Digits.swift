extension String {
    /// Formats a non-negative `number`, padded with leading zeros to at least `digits` digits.
    public init(_ number: some BinaryInteger, radix: Int = 10, digits: Int, uppercase: Bool = false) {
        let text = String(number, radix: radix, uppercase: uppercase)
        self = String(repeating: "0", count: Swift.max(0, digits - text.utf8.count)) + text
    }
}
