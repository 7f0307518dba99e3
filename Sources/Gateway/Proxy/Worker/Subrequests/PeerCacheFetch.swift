import Posix

/// The fetch of a cacheable response from another node, on behalf of all local requests that wait for it.
final class PeerCacheFetch {
    enum Outcome {
        case complete(CachedResponse)
        /// The other node has no response that this node can cache.
        case refused
        /// The node whose cache was asked for the response is unreachable or too slow.
        case unavailable
    }

    /// How long an idle connection to another node's cache is pooled.
    static let keepAlive = Nanoseconds.seconds(60)

    let fill: CacheFill
    let plan: UnsafePointer<RoutePlan>
    /// The node from whose cache the response is fetched. The subrequest keeps the routing table alive that owns the
    /// memory of this value and of `plan`.
    let node: CacheOwnerMap.Node
    /// The stale cached response that this fetch is to replace, if any.
    let stale: CachedResponse?

    init(
        _ fill: CacheFill, on plan: UnsafePointer<RoutePlan>, at node: CacheOwnerMap.Node,
        insteadOf stale: CachedResponse?
    ) {
        self.fill = fill
        self.plan = plan
        self.node = node
        self.stale = stale
    }
}
