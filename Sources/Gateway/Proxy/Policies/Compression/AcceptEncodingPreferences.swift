import HTTP

/// The quality values in a request's `Accept-Encoding` fields (RFC 9110 section 12.5.3), in thousandths. A coding that
/// is not listed has -1.
struct AcceptEncodingPreferences {
    private var zstd = -1
    private var br = -1
    private var gzip = -1
    private var identity = -1
    private var wildcard = -1

    /// Returns the one of `codings` that a request prefers, or nil if it prefers none or asks for a range.
    static func negotiate(
        _ codings: UnsafeBufferPointer<ContentCoding>, for head: RequestHead, of source: UnsafeRawBufferPointer,
        _ fields: borrowing HeaderFieldTable
    ) -> ContentCoding? {
        var preferences = AcceptEncodingPreferences()
        for index in 0..<head.fieldCount {
            let field = fields[index]
            if source.equalsIgnoringCase(field.name, "accept-encoding") { preferences.parse(field.value, of: source) }
            if source.equalsIgnoringCase(field.name, "range") { return nil }
        }
        return preferences.best(of: codings)
    }

    /// Adds the preferences in one `Accept-Encoding` field value.
    mutating func parse(_ list: HeadByteRange, of source: UnsafeRawBufferPointer) {
        let bytes = source.bytes
        var position = list.start
        while let element = QValueListElement.next(bytes, at: &position, to: list.end) {
            if ContentCoding.gzip.matches(element.name, in: source) {
                gzip = element.quality
            } else if ContentCoding.br.matches(element.name, in: source) {
                br = element.quality
            } else if ContentCoding.zstd.matches(element.name, in: source) {
                zstd = element.quality
            } else if source.equalsIgnoringCase(element.name, "identity") {
                identity = element.quality
            } else if source.equalsIgnoringCase(element.name, "*") {
                wildcard = element.quality
            }
        }
    }

    /// Returns the coding with the highest quality value; the first in `codings` wins a tie. Returns nil if the client
    /// prefers `identity` or accepts none of them.
    func best(of codings: UnsafeBufferPointer<ContentCoding>) -> ContentCoding? {
        var best: (coding: ContentCoding?, quality: Int) = (nil, 0)
        for coding in codings {
            let quality = quality(of: coding)
            if quality > best.quality { best = (coding, quality) }
        }
        return identity > best.quality ? nil : best.coding
    }

    func accepts(_ coding: ContentCoding) -> Bool { quality(of: coding) > 0 }

    /// A bit for each coding that the client accepts. The lowest bit is set if the client refuses `identity`.
    var acceptedMask: UInt8 {
        var bits: UInt8 = identity == 0 || identity < 0 && wildcard == 0 ? 1 : 0
        if accepts(.zstd) { bits |= 2 }
        if accepts(.br) { bits |= 4 }
        if accepts(.gzip) { bits |= 8 }
        return bits
    }

    private func quality(of coding: ContentCoding) -> Int {
        let explicit =
            switch coding {
            case .zstd: zstd
            case .br: br
            case .gzip: gzip
            }
        return explicit >= 0 ? explicit : wildcard
    }
}
