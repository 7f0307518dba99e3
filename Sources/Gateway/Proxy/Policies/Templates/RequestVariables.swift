import HTTP
import Posix

/// The values of a request that a route's templates and policies can use. They are copied, so that they outlive the
/// request head.
struct RequestVariables {
    /// The fixed-size header of a request's copied template variables, which holds the length of each string. The
    /// strings follow it in this order.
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

    private let layout: Layout
    private let strings: UnsafeRawPointer
    /// The name of the authenticated consumer. It is set separately from the other request variables, which are copied
    /// before authentication.
    var consumer = UnsafeRawBufferPointer.empty

    /// Reads a request's template variables from their serialized form.
    ///
    /// - Parameter copy: The bytes that `write` produced, aligned like a heap allocation.
    init(_ copy: UnsafeRawBufferPointer) {
        layout = copy.load(as: Layout.self)
        strings = copy.baseAddress! + MemoryLayout<Layout>.size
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
        _ head: RequestHead, of source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable,
        _ trace: RequestTraceContext,
        segments: Int, client: IPAddress, isSecure: Bool,
        includesAllValues: Bool, into buffer: UnsafeMutableRawBufferPointer
    ) -> Int? {
        var output = HeadWriter(buffer)
        var layout = Layout(client: client)
        layout.authority = head.authority.count
        layout.host = head.host.count
        layout.isSecure = isSecure
        if !includesAllValues {
            withUnsafeBytes(of: layout) { output.write($0) }
            output.write(head.authority, of: source)
            return output.count
        }
        let origin = CORSRequestFields.origin(head, of: source, fields)
        let path = UnsafeRawBufferPointer(rebasing: source[head.path.range])
        layout.path = head.path.count
        layout.rest = UInt32(RawPathPrefixLocator.restOffset(of: path, after: segments))
        layout.query = head.hasQuery ? head.query.count : 0
        layout.hasQuery = head.hasQuery
        layout.origin = origin.count
        switch trace.requestID {
        case .untouched: break
        case .preserved(let id): layout.requestID = id.count
        case .generated: layout.requestID = 32
        }
        withUnsafeBytes(of: layout) { output.write($0) }
        output.write(head.authority, of: source)
        output.write(path)
        if head.hasQuery { output.write(head.query, of: source) }
        switch trace.requestID {
        case .untouched: break
        case .preserved(let id): output.write(id, of: source)
        case .generated(let number): output.write(number)
        }
        output.write(origin, of: source)
        return output.count
    }

    var client: IPAddress { layout.client }
    var isSecure: Bool { layout.isSecure }
    var hasQuery: Bool { layout.hasQuery }
    var authority: UnsafeRawBufferPointer { slice(at: 0, layout.authority) }
    var host: UnsafeRawBufferPointer { slice(at: 0, layout.host) }
    var path: UnsafeRawBufferPointer { slice(at: layout.authority, layout.path) }
    /// The path after the route's prefix. It is empty or starts with exactly one slash.
    var rest: UnsafeRawBufferPointer { UnsafeRawBufferPointer(rebasing: path[Int(layout.rest)...]) }
    /// The query without the leading question mark.
    var query: UnsafeRawBufferPointer { slice(at: layout.authority + layout.path, layout.query) }

    var requestID: UnsafeRawBufferPointer {
        slice(at: layout.authority + layout.path + layout.query, layout.requestID)
    }

    /// The value of the request's `Origin` field, or empty if there is none.
    var origin: UnsafeRawBufferPointer {
        slice(at: layout.authority + layout.path + layout.query + layout.requestID, layout.origin)
    }

    private func slice(at offset: UInt32, _ count: UInt32) -> UnsafeRawBufferPointer {
        UnsafeRawBufferPointer(start: strings + Int(offset), count: Int(count))
    }
}
