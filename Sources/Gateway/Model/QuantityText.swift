/// A decimal number and its unit as people write them, such as `1.5s` or `10 MB`.
package struct QuantityText {
    /// The number multiplied by `divisor`, which keeps decimal fractions exact.
    private let scaled: UInt64
    private let divisor: UInt64
    /// The letters after the number, which may be none.
    package let unit: Substring

    private static let maximumFractionDigits = 9

    /// Consumes a number, its unit and the spaces around them. Returns nil if `text` does not start with a number.
    package init?(consuming text: inout Substring) {
        func consume(while isIncluded: (Character) -> Bool) -> Substring {
            let prefix = text.prefix(while: isIncluded)
            text = text[prefix.endIndex...]
            return prefix
        }
        _ = consume(while: \.isWhitespace)
        let parts = consume { $0.isASCII && ($0.isNumber || $0 == ".") }
            .split(separator: ".", omittingEmptySubsequences: false)
        let fraction = parts.count == 2 ? parts[1] : ""
        guard parts.count <= 2, fraction.count <= Self.maximumFractionDigits, let scaled = UInt64(parts[0] + fraction)
        else { return nil }
        self.scaled = scaled
        divisor = fraction.reduce(1) { divisor, _ in divisor * 10 }
        _ = consume(while: \.isWhitespace)
        unit = consume { $0.isASCII && $0.isLetter }
        _ = consume(while: \.isWhitespace)
    }

    /// Returns the number times `factor`, rounded down, or nil on overflow.
    package func multiplied(by factor: UInt64) -> (product: UInt64, isExact: Bool)? {
        let product = scaled.multipliedFullWidth(by: factor)
        guard product.high < divisor else { return nil }
        let (quotient, remainder) = divisor.dividingFullWidth(product)
        return (quotient, remainder == 0)
    }
}
