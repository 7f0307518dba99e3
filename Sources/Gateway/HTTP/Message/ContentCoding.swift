/// A supported content coding (RFC 9110 section 8.4.1). The raw value is its name in configuration files.
package enum ContentCoding: String, Hashable, Sendable, CaseIterable {
    case zstd, br, gzip

    func isNamed(_ name: ByteSlice, in source: UnsafeRawBufferPointer) -> Bool {
        switch self {
        case .zstd: source.equals(name, "zstd")
        case .br: source.equals(name, "br")
        case .gzip: source.equals(name, "gzip") || source.equals(name, "x-gzip")
        }
    }

    var line: StaticString {
        switch self {
        case .zstd: "Content-Encoding: zstd\r\n"
        case .br: "Content-Encoding: br\r\n"
        case .gzip: "Content-Encoding: gzip\r\n"
        }
    }
}
