import Model
import Posix

extension NodeMetrics {
    /// The maximum number of routes that get their own time series, which keeps the metrics page short.
    package static let maximumRoutes = 1000

    /// Writes the per-route metrics. Routes that have had no requests are omitted.
    func write(routes page: inout PrometheusTextWriter) {
        let routes = routes.filter { $0.stats.requestCount > 0 }.prefix(NodeMetrics.maximumRoutes)
        page.family(
            "gwnode_route_responses_total", .counter,
            "Final responses by route and status class, from a backend or the gateway; 1xx counts tunnels.",
            routes.flatMap { route in
                route.stats.responses.enumerated().map { index, count in
                    .init(Double(count), ("route", route.label), ("class", "\(index + 1)xx"))
                }
            })
        page.family(
            "gwnode_route_abandoned_total", .counter,
            "Requests that ended without a response because the client disconnected.",
            routes.map { .init(Double($0.stats.abandoned), ("route", $0.label)) })
        page.histograms(
            "gwnode_route_request_duration_seconds", "Time from the request headers to the last byte of the response.",
            routes.map { ([("route", $0.label)], $0.stats.durationBuckets, $0.stats.totalDuration) },
            bounds: RouteStats.bucketBounds.map { "\($0.seconds)" })
    }
}
