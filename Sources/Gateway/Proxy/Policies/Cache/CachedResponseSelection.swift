import HTTP

/// The part of a cached response that a client gets, given its conditional and Range header fields (RFC 9110 sections
/// 13 and 14).
enum CachedResponseSelection {
    case full
    /// The client's copy is current, so it gets a 304.
    case notModified
    case range(Range<Int>)
    /// The requested range lies outside the body, so the client gets a 416.
    case unsatisfiableRange
}

extension CachedResponse: Representation {
    var etag: UnsafeRawBufferPointer? { value(of: "etag:") }
    var lastModified: UnsafeRawBufferPointer? { value(of: "last-modified:") }
    var size: Int { body.bytes.count }

    func part(for head: RequestHead, _ source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable)
        -> CachedResponseSelection
    {
        status == 200 ? requestedPart(for: head, source, fields) : .full
    }
}
