/// A supported content coding (RFC 9110 section 8.4.1). The raw value is its name in configuration files.
public enum ContentCoding: String, Hashable, Sendable, CaseIterable {
    case zstd, br, gzip

    public func matches(_ name: HeadByteRange, in source: UnsafeRawBufferPointer) -> Bool {
        switch self {
        case .zstd: source.equalsIgnoringCase(name, "zstd")
        case .br: source.equalsIgnoringCase(name, "br")
        case .gzip: source.equalsIgnoringCase(name, "gzip") || source.equalsIgnoringCase(name, "x-gzip")
        }
    }

    public var fieldLine: StaticString {
        switch self {
        case .zstd: "Content-Encoding: zstd\r\n"
        case .br: "Content-Encoding: br\r\n"
        case .gzip: "Content-Encoding: gzip\r\n"
        }
    }
}
