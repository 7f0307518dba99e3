/// What the compression of a route makes of an answer.
package enum CompressionEffect: Equatable {
    case none
    /// Another client would get it compressed.
    case varies
    /// The same, and the answer that it speaks of may have been compressed for this one.
    case weakens
    case compresses(ContentCoding)

    /// Changes the fields that say what content there is.
    func apply(
        to fields: borrowing FieldTable, count: Int, of source: UnsafeRawBufferPointer, into output: inout HeadOutput
    ) {
        switch self {
        case .none: return
        case .varies: break
        case .weakens: Self.weakenTag(fields, count, source, &output)
        case .compresses(let coding):
            output.write(coding.line)
            Self.weakenTag(fields, count, source, &output)
            for index in 0..<count {
                // The backend's can only be `identity`.
                let isCoding = source.equals(fields[index].name, "content-encoding")
                if isCoding || source.equals(fields[index].name, "accept-ranges") { fields.drop(index) }
            }
        }
        Self.writeVary(fields, count, source, &output)
    }

    /// Another node keeps the head as the backend sent it, and is told beside it what has become of the content.
    func writeForNode(to output: inout HeadOutput) {
        switch self {
        case .none: output.write("Gwnode-Cache: plain\r\n")
        case .varies, .weakens: output.write("Gwnode-Cache: varies\r\n")
        case .compresses: output.write("Gwnode-Cache: compressed\r\n")
        }
    }

    /// What `writeForNode` has said, in answer to a request for `coding`.
    static func ofNode(
        _ value: ByteSlice, of source: UnsafeRawBufferPointer, for coding: ContentCoding?
    ) -> CompressionEffect? {
        if source.equals(value, "plain") { return CompressionEffect.none }
        if source.equals(value, "varies") { return .varies }
        guard let coding, source.equals(value, "compressed") else { return nil }
        return .compresses(coding)
    }

    /// Other bytes with the same meaning have no strong validator in common, RFC 9110 section 8.8.1.
    private static func weakenTag(
        _ fields: borrowing FieldTable, _ count: Int, _ source: UnsafeRawBufferPointer, _ output: inout HeadOutput
    ) {
        for index in 0..<count where fields[index].known != .dropped && source.equals(fields[index].name, "etag") {
            let value = fields[index].value
            if value.isEmpty || source[value.start] != UInt8(ascii: "\"") { continue }
            fields.drop(index)
            output.write("ETag: W/")
            output.write(value, of: source)
            output.write("\r\n")
        }
    }

    /// One field with all names: some caches read only the first.
    private static func writeVary(
        _ fields: borrowing FieldTable, _ count: Int, _ source: UnsafeRawBufferPointer, _ output: inout HeadOutput
    ) {
        func isVary(_ index: Int) -> Bool {
            fields[index].known != .dropped && source.equals(fields[index].name, "vary")
        }
        for index in 0..<count where isVary(index) {
            let value = fields[index].value
            if source.hasElement("accept-encoding", in: value) || source.hasElement("*", in: value) { return }
        }
        output.write("Vary: ")
        for index in 0..<count where isVary(index) {
            output.write(fields[index].value, of: source)
            output.write(", ")
            fields.drop(index)
        }
        output.write("Accept-Encoding\r\n")
    }
}
