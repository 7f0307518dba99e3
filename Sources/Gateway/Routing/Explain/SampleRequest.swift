/// A request as it would arrive, made from what somebody typed.
package final class SampleRequest {
    /// Why there is no such request.
    package enum Fault: Error, Equatable {
        case noAddress(String)
        case refused(HTTPFault)
    }

    let source: UnsafeMutableRawBufferPointer
    let fields = FieldTable()
    private(set) var head = RequestHead()
    package let isSecure: Bool
    /// As the address names it, or as its scheme implies.
    package let port: UInt16

    /// - Parameters:
    ///   - address: such as `https://example.org/api?x=1`.
    ///   - headers: whole lines such as `X-Beta: 1`.
    package init(method: String, address: String, headers: [String] = []) throws(Fault) {
        guard let scheme = ["http://", "https://"].first(where: { address.lowercased().hasPrefix($0) }) else {
            throw .noAddress(address)
        }
        let rest = address.dropFirst(scheme.count)
        let authority = rest.prefix { $0 != "/" && $0 != "?" && $0 != "#" }
        let target = rest.dropFirst(authority.count).prefix { $0 != "#" }
        isSecure = scheme == "https://"
        port = HostPort(parsing: String(authority))?.port ?? (isSecure ? 443 : 80)
        let hasHost = headers.contains { $0.lowercased().hasPrefix("host:") }
        let lines =
            ["\(method) \(target.hasPrefix("/") ? "" : "/")\(target) HTTP/1.1"]
            + (hasHost ? [] : ["Host: \(authority)"])
            + headers + ["", ""]
        let bytes = Array(lines.joined(separator: "\r\n").utf8)
        source = .allocate(byteCount: bytes.count, alignment: 1)
        source.copyBytes(from: bytes)
        var progress = ParseProgress()
        switch RequestParser.parse(source, fields: fields, progress: &progress) {
        case .complete(let head) where head.byteCount == bytes.count: self.head = head
        case .complete, .incomplete: throw .refused(.invalidFieldValue)
        case .invalid(let fault): throw .refused(fault)
        }
    }

    deinit { source.deallocate() }

    var bytes: UnsafeRawBufferPointer { UnsafeRawBufferPointer(source) }
}

/// Finds routes as workers do, outside of them.
package final class RouteFinder {
    /// A route and one of its paths, by their places.
    package struct Place: Sendable {
        package var route: Int
        package var path: Int

        package init(route: Int, path: Int) {
            self.route = route
            self.path = path
        }
    }

    private let memory = PlanMemory()
    private let matcher: RouteMatcher
    private let places: [Place]

    package init(_ routes: [Route]) {
        matcher = RouteMatcher(routes, in: memory)
        places = routes.enumerated().flatMap { index, route in
            route.paths.indices.map { Place(route: index, path: $0) }
        }
    }

    /// Nil when no route takes the request.
    package func find(_ request: SampleRequest, listener: String = "") -> Place? {
        matcher.target(request.head, of: request.bytes, request.fields, listener: StableHash.hash(listener))
            .map { places[Int($0)] }
    }
}
