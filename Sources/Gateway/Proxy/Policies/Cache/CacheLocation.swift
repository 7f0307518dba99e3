import HTTP

/// The form of a URL by which purges and unsafe requests find cache entries. It is the same for all spellings of the
/// URL and for all routes, whereas cache keys keep apart whatever a backend could tell apart.
///
/// It consists of the lowercase host without a port, the normalized path, a mark, the decoded query and `&&`.
struct CacheLocation {
    /// The mark before a complete query.
    static let completeMark = UInt8(ascii: "?")
    /// The mark before a query from which the route has removed parameters. No host or path contains either mark.
    static let filteredMark = UInt8(ascii: "#")
    static let separator = UInt8(ascii: "&")

    let bytes: UnsafeRawBufferPointer
    let pathRange: Range<Int>

    /// Reads a location that `write` has produced.
    init(_ bytes: UnsafeRawBufferPointer) {
        self.bytes = bytes
        let mark = bytes.firstIndex { $0 == Self.completeMark || $0 == Self.filteredMark } ?? bytes.count
        pathRange = (bytes[..<mark].firstIndex(of: .slash) ?? mark)..<mark
    }

    /// Creates a location whose `bytes` the caller must deallocate.
    init(
        allocatingFor host: UnsafeRawBufferPointer, path: UnsafeRawBufferPointer, query: UnsafeRawBufferPointer,
        isFiltered: Bool = false
    ) {
        let buffer = UnsafeMutableRawBufferPointer.allocate(
            byteCount: host.count + path.count + query.count + 3, alignment: 1)
        var output = HeadWriter(buffer)
        Self.write(host, path: path, query: query, isFiltered: isFiltered, to: &output)
        self.init(UnsafeRawBufferPointer(rebasing: buffer[..<output.end]))
    }

    /// Calls `body` with the location of a request target, which is a path with an optional query in any spelling.
    static func with(host: some Collection<UInt8>, target: String, _ body: (CacheLocation) -> Void) {
        let path = target.utf8.prefix { $0 != .questionMark }
        guard path.first == .slash else { return }
        let normalized = PathNormalizer.normalizedForm(of: String(decoding: path, as: UTF8.self))
        (Array(host) + normalized + target.utf8.dropFirst(path.count + 1)).withUnsafeBytes { bytes in
            let queryStart = host.count + normalized.count
            let location = CacheLocation(
                allocatingFor: UnsafeRawBufferPointer(rebasing: bytes[..<host.count]),
                path: UnsafeRawBufferPointer(rebasing: bytes[host.count..<queryStart]),
                query: UnsafeRawBufferPointer(rebasing: bytes[queryStart...]))
            defer { location.bytes.deallocate() }
            body(location)
        }
    }

    /// - Parameter path: The normalized path.
    static func write(
        _ host: UnsafeRawBufferPointer, path: UnsafeRawBufferPointer, query: UnsafeRawBufferPointer,
        isFiltered: Bool = false, to output: inout HeadWriter
    ) {
        for byte in host { output.write(byte.lowercased) }
        output.write(path)
        output.write(isFiltered ? filteredMark : completeMark)
        var index = 0
        while index < query.count {
            var byte = query[index]
            if byte == .percent, index + 2 < query.count, let high = query[index + 1].hexadecimalValue,
                let low = query[index + 2].hexadecimalValue
            {
                byte = high << 4 | low
                index += 2
            }
            output.write(byte == UInt8(ascii: "+") ? .space : byte)
            index += 1
        }
        output.write("&&")
    }

    var host: UnsafeRawBufferPointer { UnsafeRawBufferPointer(rebasing: bytes[..<pathRange.lowerBound]) }
    var path: UnsafeRawBufferPointer { UnsafeRawBufferPointer(rebasing: bytes[pathRange]) }
    var withoutHost: UnsafeRawBufferPointer { UnsafeRawBufferPointer(rebasing: bytes[pathRange.lowerBound...]) }

    var parameters: [Slice<UnsafeRawBufferPointer>] {
        bytes[pathRange.upperBound...].dropFirst().split(separator: Self.separator)
    }
}
