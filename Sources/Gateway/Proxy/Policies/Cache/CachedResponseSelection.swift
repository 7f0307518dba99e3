import HTTP

/// The part of a cached response that a client gets, given its conditional and Range header fields (RFC 9110 sections
/// 13 and 14).
enum CachedResponseSelection: Equatable {
    case full
    /// The client's copy is current, so it gets a 304.
    case notModified
    case range(Range<Int>)
    /// The requested range lies outside the body, so the client gets a 416.
    case unsatisfiableRange
}

extension CachedResponse: Representation {
    var etag: UnsafeRawBufferPointer? { value(of: "etag") }
    var lastModified: UnsafeRawBufferPointer? { value(of: "last-modified") }
    /// `Date` stands in for a missing `Last-Modified` (RFC 9111 section 4.3.2).
    var modificationDate: UnsafeRawBufferPointer? { lastModified ?? value(of: "date") }
    var size: Int { body.bytes.count }

    func part(for head: RequestHead, _ source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable)
        -> CachedResponseSelection
    {
        guard status == 200 else { return .full }
        let coding = etag.map(EntityTag.init)?.isStrong == true ? compression.coding : nil
        return requestedPart(for: head, source, fields, coding.map { .always($0) } ?? .never)
    }

    func bodyRange(of part: CachedResponseSelection) -> Range<Int> {
        switch part {
        case .full: 0..<body.bytes.count
        case .range(let range): range
        case .notModified, .unsatisfiableRange: 0..<0
        }
    }
}
