extension String {
    /// `number` with zeros in front, so that it has at least `digits` digits. It must not be negative.
    package init(_ number: some BinaryInteger, radix: Int = 10, digits: Int, uppercase: Bool = false) {
        let text = String(number, radix: radix, uppercase: uppercase)
        self = String(repeating: "0", count: Swift.max(0, digits - text.utf8.count)) + text
    }
}
