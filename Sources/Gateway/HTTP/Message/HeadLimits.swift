package struct HeadLimits: Equatable, Sendable {
    /// The limit for the whole head, from the start line to the empty line, at most `maximumBytes`. A larger request
    /// gets 431.
    package var bytes: Int
    /// The limit for the request line, including its CRLF. RFC 9112 section 3 recommends at least 8000. A longer line
    /// gets 414.
    package var requestLineBytes: Int
    /// The limit for the number of field lines, at most `maximumFields`. A request with more gets 431.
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
