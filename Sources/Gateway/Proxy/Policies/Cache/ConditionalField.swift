import HTTP

/// A request field that makes the response depend on what the client already has (RFC 9110 sections 13 and 14).
enum ConditionalField {
    case range, ifRange, ifMatch, ifNoneMatch, ifModifiedSince, ifUnmodifiedSince

    @inline(__always)
    init?(_ name: HeadByteRange, of source: UnsafeRawBufferPointer) {
        switch name.count {
        case 5 where source.equalsIgnoringCase(name, "range"): self = .range
        case 8 where source.equalsIgnoringCase(name, "if-range"): self = .ifRange
        case 8 where source.equalsIgnoringCase(name, "if-match"): self = .ifMatch
        case 13 where source.equalsIgnoringCase(name, "if-none-match"): self = .ifNoneMatch
        case 17 where source.equalsIgnoringCase(name, "if-modified-since"): self = .ifModifiedSince
        case 19 where source.equalsIgnoringCase(name, "if-unmodified-since"): self = .ifUnmodifiedSince
        case _: return nil
        }
    }

    /// Whether the field asks for a 304.
    var revalidates: Bool { self == .ifNoneMatch || self == .ifModifiedSince }
}
