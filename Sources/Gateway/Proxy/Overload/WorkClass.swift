import HTTP

/// The unit in which memory is accounted and work is shed, so that one site's trouble stays its own.
package struct WorkClass: Hashable, Sendable {
    package enum Kind: Sendable {
        /// A connection without a request: between two, in its handshake, or with an unfinished head.
        case idle
        /// A request with at most a small body, which waits for its response.
        case request
        case upload, download, tunnel
        /// A response that stays open without filling buffers, such as server-sent events.
        case stream
    }

    /// The size from which a body can fill the buffers of its connections.
    static let largeBodyBytes: UInt64 = 64 << 10
    package static let idle: WorkClass = WorkClass(.idle, route: 0)

    let kind: Kind
    /// The address of the route's counters, which survive configuration changes. For TCP, it is that of the upstream's.
    private let route: UInt

    package init(_ kind: Kind, route: UInt) {
        self.kind = kind
        self.route = route
    }

    init(_ request: UnsafeMutablePointer<Request>, kind: Kind? = nil) {
        self.init(kind ?? Self.kind(of: request), route: Self.route(of: request))
    }

    @inline(__always)
    static func route(of request: UnsafeMutablePointer<Request>) -> UInt {
        if let plan = request.pointee.plan { return UInt(bitPattern: plan.pointee.counters) }
        return UInt(bitPattern: request.pointee.upstream?.pointee.gate)
    }

    private static func kind(of request: UnsafeMutablePointer<Request>) -> Kind {
        if request.pointee.isTCP || request.pointee.exchange.request.wantsUpgrade { return .tunnel }
        if request.pointee.response.status != 0, request.pointee.exchange.requestEnded { return .download }
        switch request.pointee.exchange.request.framing {
        case .none: return .request
        case .length(let length): return length > largeBodyBytes ? .upload : .request
        case .chunked, .untilClose:
            // Even the smallest gRPC call has no length.
            return request.pointee.isGRPC && request.pointee.receivedBytes < largeBodyBytes ? .request : .upload
        }
    }
}
