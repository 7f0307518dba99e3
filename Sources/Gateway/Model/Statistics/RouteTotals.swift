import Posix

/// The part of `RouteStats` that is sampled for every route each second, and therefore needs no allocation.
package struct RouteTotals: Sendable {
    /// The number of requests that ended with a response, without tunnels.
    package var responses: UInt64 = 0
    package var clientErrors: UInt64 = 0
    package var serverErrors: UInt64 = 0
    package var duration: Nanoseconds = .zero

    package init() {}
}
