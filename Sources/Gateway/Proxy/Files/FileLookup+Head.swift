import HTTP

extension FileLookup {
    /// Writes the response head as a backend would send it, and fills `fields` as the parser would. The route's
    /// policies then treat it like any other.
    func writeHead(
        of variant: Variant, _ part: CachedResponseSelection, _ fields: borrowing HeaderFieldTable,
        into buffer: UnsafeMutableRawBufferPointer
    ) -> ResponseHead {
        var (head, output) = (ResponseHead(), HeadWriter(buffer))
        head.traits.status = part.status
        output.write(ReasonPhrase.of(part.status))
        head.reason = HeadByteRange(from: 0, to: output.end)
        output.write("\r\n")
        func add(_ field: HeaderField?) {
            guard let field else { return }
            fields[head.fieldCount] = field
            head.fieldCount += 1
        }
        add(output.writeField("Content-Type") { $0.write(contentType) })
        if let coding = variant.coding {
            add(output.writeField("Content-Encoding") { $0.write(coding.token) })
        } else {
            add(output.writeField("Accept-Ranges") { $0.write("bytes") })
        }
        add(part.writeContentRange(ofLength: variant.size, to: &output))
        if let etag = variant.etag { add(output.writeField("ETag") { $0.write(etag) }) }
        if let date = variant.lastModified { add(output.writeField("Last-Modified") { $0.write(date) }) }
        if !codings.isEmpty { add(output.writeField("Vary") { $0.write("Accept-Encoding") }) }
        // The fallback names the current scripts, so a browser that kept it would keep running the previous release.
        if isFallback { add(output.writeField("Cache-Control") { $0.write("no-cache") }) }
        output.write("\r\n")
        head.byteCount = output.end
        return head
    }
}

extension CachedResponseSelection {
    fileprivate var status: UInt16 {
        switch self {
        case .full: 200
        case .range: 206
        case .notModified: 304
        case .unsatisfiableRange: 416
        }
    }
}

extension ContentCoding {
    fileprivate var token: StaticString {
        switch self {
        case .zstd: "zstd"
        case .br: "br"
        case .gzip: "gzip"
        }
    }
}
