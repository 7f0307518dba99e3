import Posix

/// The request statistics of one route, since the route was added or the node started.
package struct RouteStats: Sendable {
    /// The number of final responses by status class, from 1xx (tunnels) to 5xx, whether local or from a backend.
    package var responses: [UInt64] = [0, 0, 0, 0, 0]
    /// The number of requests that ended without a response, usually because the client disconnected.
    package var abandoned: UInt64 = 0
    /// The sum of the times from request head to last response byte, excluding tunnels. `durationBuckets` is the
    /// histogram of those times.
    package var totalDuration = Nanoseconds.zero
    package var durationBuckets = [UInt64](repeating: 0, count: RouteStats.bucketBounds.count + 1)

    package init() {}

    /// The upper bounds of the duration histogram's buckets. There are few, because a gateway may have ten thousand
    /// routes. Queries name bounds, so none that a release has exported may go.
    package static let bucketBounds: [Nanoseconds] = (0..<17).map { .microseconds(250 << UInt64($0)) }

    package var requestCount: UInt64 { responses.reduce(abandoned, &+) }
}
