/// Bounds of a message head.
package struct HeadLimits: Equatable, Sendable {
    /// Start line, fields and the empty line together, at most `maximumBytes`. Beyond it: 431.
    package var bytes: Int
    /// The request line with its CRLF; RFC 9112 section 3 asks for at least 8000. Beyond it: 414.
    package var requestLineBytes: Int
    /// Field lines, at most `maximumFields`. Beyond it: 431.
    package var fields: Int

    package init(
        bytes: Int = HeadLimits.standardBytes, requestLineBytes: Int = 8 * 1024,
        fields: Int = HeadLimits.standardFields
    ) {
        self.bytes = bytes
        self.requestLineBytes = requestLineBytes
        self.fields = fields
    }

    package static let standard = HeadLimits()

    package static let standardBytes = 32 * 1024
    package static let standardFields = 128
    package static let maximumBytes = 1 << 20
    package static let maximumFields = 1000
}
