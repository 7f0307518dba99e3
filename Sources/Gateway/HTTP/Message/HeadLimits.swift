public struct HeadLimits: Equatable, Sendable {
    /// The limit for the whole head, from the start line to the empty line, at most `maximumBytes`. A larger request
    /// gets 431.
    public var bytes: Int
    /// The limit for the request line, including its CRLF. RFC 9112 section 3 recommends at least 8000. A longer line
    /// gets 414.
    public var requestLineBytes: Int
    /// The limit for the number of field lines, at most `maximumFields`. A request with more gets 431.
    public var fields: Int

    public init(
        bytes: Int = HeadLimits.standardBytes, requestLineBytes: Int = 8 * 1024,
        fields: Int = HeadLimits.standardFields
    ) {
        self.bytes = bytes
        self.requestLineBytes = requestLineBytes
        self.fields = fields
    }

    public static let standard = HeadLimits()

    public static let standardBytes = 32 * 1024
    public static let standardFields = 128
    public static let maximumBytes = 1 << 20
    public static let maximumFields = 1000
}
