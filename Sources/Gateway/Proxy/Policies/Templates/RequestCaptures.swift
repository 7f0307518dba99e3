import HTTP
import Model

/// The named values that a route copies from each request for its templates: path parameters, headers, query parameters
/// and cookies. Templates find them by key, so that routes with different paths can share a compiled template.
struct RequestCaptures {
    private struct Capture {
        var key: UInt64
        var source: Template.Capture.Source
        var name: UnsafeRawBufferPointer
        var segment = 0
    }

    /// What precedes each value in a request's copy.
    private struct RecordHeader: BitwiseCopyable {
        var key: UInt64
        var count: Int
    }

    private let captures: UnsafeBufferPointer<Capture>

    /// Returns nil if the route captures nothing.
    init?(_ route: Route, path: PathPattern, signIn: [Template], in arena: MemoryArena) {
        let named = route.captures.union(signIn.flatMap(\.captures)).map {
            Capture(key: Self.key(of: $0), source: $0.source, name: arena.copy($0.name))
        }
        let parameters = path.parameters.map { name, index in
            Capture(
                key: Self.key(of: .init(.pathParameter, name)), source: .pathParameter, name: .empty, segment: index)
        }
        if named.isEmpty, parameters.isEmpty { return nil }
        captures = arena.copy(parameters + named)
    }

    static func key(of capture: Template.Capture) -> UInt64 { StableHash.hash(capture.description) }

    /// Copies the values as the client wrote them. A value that the request lacks is empty.
    func write(
        _ head: RequestHead, of source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable,
        to output: inout HeadWriter
    ) {
        for capture in captures {
            let value: UnsafeRawBufferPointer? =
                switch capture.source {
                case .pathParameter:
                    RawPathPrefixLocator.segment(
                        capture.segment, of: UnsafeRawBufferPointer(rebasing: source[head.path.range]))
                case .header: head.value(of: capture.name, in: source, fields)
                case .arg:
                    DecodedQueryComponent.value(
                        of: capture.name, in: UnsafeRawBufferPointer(rebasing: source[head.query.range]))?.encoded
                case .cookie: head.cookie(capture.name, in: source, fields)
                }
            guard let value else { continue }
            withUnsafeBytes(of: RecordHeader(key: capture.key, count: value.count)) { output.write($0) }
            output.write(value)
        }
    }

    /// Returns the value for `key` among the bytes that `write` produced.
    static func value(for key: UInt64, in records: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer {
        var offset = 0
        while offset < records.count {
            let header = records.loadUnaligned(fromByteOffset: offset, as: RecordHeader.self)
            offset += MemoryLayout<RecordHeader>.size + header.count
            if header.key == key { return UnsafeRawBufferPointer(rebasing: records[offset - header.count..<offset]) }
        }
        return .empty
    }
}
