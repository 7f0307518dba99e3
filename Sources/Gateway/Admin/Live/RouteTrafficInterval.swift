import Model
import Posix

/// The traffic of a node's busiest routes during an interval of about one second.
package struct RouteTrafficInterval: Equatable, Sendable {
    package struct Route: Equatable, Sendable {
        /// The route's name as it appears in metrics and logs.
        package var label: String
        /// The number of requests that ended with a response. Tunnels are excluded because they can last arbitrarily
        /// long.
        package var requests: UInt64
        /// The number of 5xx responses.
        package var errors: UInt64
        /// The time from request head to last response byte, summed over all requests.
        package var duration: Nanoseconds
        /// The number of 4xx responses.
        package var clientErrors: UInt64 = 0

        package init(label: String, requests: UInt64, errors: UInt64, duration: Nanoseconds) {
            self.label = label
            self.requests = requests
            self.errors = errors
            self.duration = duration
        }
    }

    package enum Limit {
        package static let routes = 24
        static let labelBytes = 256
    }

    package var span: Nanoseconds
    /// The routes that had traffic, busiest first.
    package var routes: [Route]

    package init(span: Nanoseconds = .seconds(1), routes: [Route] = []) {
        self.span = span
        self.routes = routes
    }
}

/// Finds the busiest routes from the differences between successive readings of monotonic counters.
package struct RouteTrafficIntervalMeter: Sendable {
    private struct Load: Equatable {
        var requests: UInt64
        var active: Int
    }

    private var last: (at: Instant, load: Load, stats: [String: RouteStats])?
    private var nextSample = Instant.zero

    package init() {}

    /// Returns the traffic of the busiest routes since the previous sample, or nil if it is too early for a new one.
    /// The expensive `stats` closure is skipped while the node is idle.
    package mutating func sample(
        _ proxy: ProxyStatistics, _ stats: () -> [(label: String, stats: RouteStats)], at now: Instant
    ) -> RouteTrafficInterval? {
        guard now >= nextSample else { return nil }
        let load = Load(requests: proxy.requests, active: proxy.activeRequests)
        if load.active == 0, last?.load == load {
            last?.at = now
            return RouteTrafficInterval()
        }
        let current = stats()
        // Scanning thousands of routes takes several milliseconds, so wait one millisecond per route before sampling
        // again.
        nextSample = now + .milliseconds(UInt64(current.count))
        let previous = last
        last = (now, load, Dictionary(current.map { ($0.label, $0.stats) }) { first, _ in first })
        guard let previous, now > previous.at else { return RouteTrafficInterval() }
        let routes = current.compactMap { label, stats in
            RouteTrafficInterval.Route(label, stats, since: previous.stats[label] ?? RouteStats())
        }
        let busiest = routes.sorted { ($1.requests, $0.label) < ($0.requests, $1.label) }
        return RouteTrafficInterval(
            span: now - previous.at, routes: Array(busiest.prefix(RouteTrafficInterval.Limit.routes)))
    }
}

extension RouteTrafficInterval.Route {
    /// Computes a route's traffic from the difference between two readings of its counters. Returns nil if no request
    /// has completed since `previous`.
    fileprivate init?(_ label: String, _ stats: RouteStats, since previous: RouteStats) {
        // The counters of a route restart at zero if it was removed and added again.
        let baseline = previous.requestCount <= stats.requestCount ? previous : RouteStats()
        let requests = stats.timedCount &- baseline.timedCount
        if requests == 0 { return nil }
        self.init(
            label: label.truncated(toBytes: RouteTrafficInterval.Limit.labelBytes), requests: requests,
            errors: stats.responses[4] &- baseline.responses[4], duration: stats.totalDuration - baseline.totalDuration)
        clientErrors = stats.responses[3] &- baseline.responses[3]
    }
}

extension RouteStats {
    fileprivate var timedCount: UInt64 { durationBuckets.reduce(0, &+) }
}

extension RouteTrafficInterval: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        let offset = reader.offset
        span = Nanoseconds(try reader.read())
        guard span > .zero else { throw .invalid(label: "route sample duration", offset: offset) }
        routes = try reader.readList("busy routes", limit: Limit.routes)
        // Older versions neither write nor read what follows the list.
        if reader.isAtEnd { return }
        for index in routes.indices { routes[index].clientErrors = try reader.read() }
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(span.count)
        writer.write(list: routes)
        for route in routes { writer.write(route.clientErrors) }
    }
}

extension RouteTrafficInterval.Route: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        label = try reader.readString("route", limit: RouteTrafficInterval.Limit.labelBytes)
        requests = try reader.read()
        errors = try reader.read()
        duration = Nanoseconds(try reader.read())
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(label)
        writer.write(requests)
        writer.write(errors)
        writer.write(duration.count)
    }
}
