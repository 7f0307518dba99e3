import HTTP
import Posix

/// The value of a sticky session cookie: 16 hexadecimal digits that identify a backend.
package struct StickyToken: Equatable, Sendable, CustomStringConvertible {
    package static let digits = 16
    package var number: UInt64

    package init(number: UInt64) { self.number = number }

    package var description: String { String(number, radix: 16, digits: StickyToken.digits) }

    /// Returns nil unless `text` is exactly a valid token.
    package init?(_ text: UnsafeRawBufferPointer) {
        guard text.count == StickyToken.digits else { return nil }
        number = 0
        for byte in text {
            guard byte == byte.lowercased, let digit = byte.hexadecimalValue else { return nil }
            number = number << 4 | UInt64(digit)
        }
    }
}
