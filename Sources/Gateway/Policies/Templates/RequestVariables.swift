import Posix

/// The values of a request that a route's templates and policies can use. They are copied, so that they outlive the
/// request head.
struct RequestVariables {
    /// The fixed-size header of the copy, which holds the length of each string. The strings follow it in this order.
    private struct Layout {
        var authority: UInt32 = 0
        /// The length of the authority without its port.
        var host: UInt32 = 0
        var path: UInt32 = 0
        /// The offset in the path of the part that follows the route's prefix.
        var rest: UInt32 = 0
        var query: UInt32 = 0
        var requestID: UInt32 = 0
        var origin: UInt32 = 0
        var hasQuery = false
        var isSecure = false
        var client: IPAddress
    }

    private let measures: Layout
    private let texts: UnsafeRawPointer
    /// The name of the authenticated consumer. It is not part of the copy, because authentication happens later.
    var consumer = UnsafeRawBufferPointer.empty

    /// - Parameter copy: The bytes that `write` produced, aligned like a heap allocation.
    init(_ copy: UnsafeRawBufferPointer) {
        measures = copy.load(as: Layout.self)
        texts = copy.baseAddress! + MemoryLayout<Layout>.size
    }

    /// Copies the variables of a request into `buffer`.
    ///
    /// - Parameters:
    ///   - segments: The number of segments in the route's path.
    ///   - isSecure: Whether the client used HTTPS, either to the gateway or to a trusted proxy.
    ///   - includesAllValues: If false, the authority is the only string copied, which is enough to rewrite a backend's
    ///     `Location`.
    /// - Returns: The number of bytes written, or nil if they do not fit.
    static func write(
        _ head: RequestHead, of source: UnsafeRawBufferPointer, _ fields: borrowing FieldTable, _ trace: RequestTrace,
        segments: Int, client: IPAddress, isSecure: Bool,
        areTextsWanted: Bool, into buffer: UnsafeMutableRawBufferPointer
    ) -> Int? {
        var output = HeadWriter(buffer)
        var measures = Layout(client: client)
        measures.authority = head.authority.count
        measures.host = head.host.count
        measures.isSecure = isSecure
        if !areTextsWanted {
            withUnsafeBytes(of: measures) { output.write($0) }
            output.write(head.authority, of: source)
            return output.count
        }
        let origin = CORSRequestFields.find(head, of: source, fields)
        let path = UnsafeRawBufferPointer(rebasing: source[head.path.range])
        measures.path = head.path.count
        measures.rest = UInt32(PathSegments.rest(of: path, behind: segments))
        measures.query = head.hasQuery ? head.query.count : 0
        measures.hasQuery = head.hasQuery
        measures.origin = origin.count
        switch trace.identity {
        case .untouched: break
        case .kept(let id): measures.requestID = id.count
        case .made: measures.requestID = 32
        }
        withUnsafeBytes(of: measures) { output.write($0) }
        output.write(head.authority, of: source)
        output.write(path)
        if head.hasQuery { output.write(head.query, of: source) }
        switch trace.identity {
        case .untouched: break
        case .kept(let id): output.write(id, of: source)
        case .made(let number): output.write(number)
        }
        output.write(origin, of: source)
        return output.count
    }

    var client: IPAddress { measures.client }
    var isSecure: Bool { measures.isSecure }
    var hasQuery: Bool { measures.hasQuery }
    var authority: UnsafeRawBufferPointer { text(at: 0, measures.authority) }
    var host: UnsafeRawBufferPointer { text(at: 0, measures.host) }
    var path: UnsafeRawBufferPointer { text(at: measures.authority, measures.path) }
    /// The path after the route's prefix. It is empty or starts with exactly one slash.
    var rest: UnsafeRawBufferPointer { UnsafeRawBufferPointer(rebasing: path[Int(measures.rest)...]) }
    /// The query without the leading question mark.
    var query: UnsafeRawBufferPointer { text(at: measures.authority + measures.path, measures.query) }

    var requestID: UnsafeRawBufferPointer {
        text(at: measures.authority + measures.path + measures.query, measures.requestID)
    }

    /// The value of the request's `Origin` field, or empty if there is none.
    var origin: UnsafeRawBufferPointer {
        text(at: measures.authority + measures.path + measures.query + measures.requestID, measures.origin)
    }

    private func text(at offset: UInt32, _ count: UInt32) -> UnsafeRawBufferPointer {
        UnsafeRawBufferPointer(start: texts + Int(offset), count: Int(count))
    }
}
