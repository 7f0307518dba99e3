/// Complete field lines to add to a message head, held as references to blocks that the caller owns.
///
/// Route policies never rewrite a head themselves. They mark the fields to remove with `HeaderFieldTable.drop` and add
/// new lines here. The head writers apply both in the single pass that they make anyway.
public struct AddedHeaderLines: @unchecked Sendable {
    /// The size limit for the header lines that a route adds to a message. It ensures that the rewritten head still
    /// fits in the receive buffer's headroom, in front of the body.
    public static let maximumBytes = 32 << 10
    private static let capacity = 4

    private var blocks = InlineArray<4, UnsafeRawBufferPointer>(repeating: .empty)
    private var count = 0

    public init() {}

    /// Adds a block of complete field lines. The bytes must stay valid until the head has been written.
    @inline(__always)
    public mutating func add(_ lines: UnsafeRawBufferPointer) {
        if lines.isEmpty { return }
        precondition(count < AddedHeaderLines.capacity, "too many blocks of added field lines")
        blocks[count] = lines
        count &+= 1
    }

    public var connectionAuth: ConnectionAuth {
        var result = ConnectionAuth.none
        for index in 0..<count { result.add(lines: blocks[index]) }
        return result
    }

    @inline(__always)
    func write(to output: inout HeadWriter) {
        for index in 0..<count { output.write(blocks[index]) }
    }
}

/// The changes to make to a client's request head when it is written for the backend.
public struct RequestHeadEdits: @unchecked Sendable {
    public var lines = AddedHeaderLines()
    /// The names in the route's `requestHeaders.keep`.
    public var keptFields: UnsafeBufferPointer<UnsafeRawBufferPointer> = UnsafeBufferPointer(start: nil, count: 0)
    /// When a route rewrites the path prefix, the rest of the client's path, which is forwarded after `pathPrefix`. If
    /// nil, the path is forwarded unchanged.
    public var pathSuffix: HeadByteRange?
    public var pathPrefix = UnsafeRawBufferPointer.empty
    /// Whether `pathPrefix` ends with a query, to which the client's query is appended.
    public var pathHasQuery = false
    /// The query that replaces the client's, without the question mark.
    public var query: UnsafeRawBufferPointer?
    /// The Host value to send to the backend, or empty to keep the host that the client requested.
    public var host = UnsafeRawBufferPointer.empty
    public var replacedFields: ReplacedForwardingFields

    public init(replacedFields: ReplacedForwardingFields = ReplacedForwardingFields(rawValue: 0)) {
        self.replacedFields = replacedFields
    }
}
