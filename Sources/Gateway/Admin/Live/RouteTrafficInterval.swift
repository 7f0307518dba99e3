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
    package typealias Reading = [(label: String, totals: RouteTotals)]

    private struct Load: Equatable {
        var requests: UInt64
        var active: Int
    }

    private var last: (at: Instant, load: Load, reading: Reading)?
    private var nextSample = Instant.zero

    package init() {}

    /// Returns the traffic of the busiest routes since the previous sample, or nil if it is too early for a new one.
    /// The expensive `read` closure is skipped while the node is idle.
    package mutating func sample(
        _ proxy: ProxyStatistics, _ read: () -> Reading, at now: Instant
    ) -> RouteTrafficInterval? {
        guard now >= nextSample else { return nil }
        let load = Load(requests: proxy.requests, active: proxy.activeRequests)
        if load.active == 0, last?.load == load {
            last?.at = now
            return RouteTrafficInterval()
        }
        let current = read()
        // Scanning thousands of routes takes several milliseconds, so wait one millisecond per route before sampling
        // again.
        nextSample = now + .milliseconds(UInt64(current.count))
        let previous = last
        last = (now, load, current)
        guard let previous, now > previous.at else { return RouteTrafficInterval() }
        let baselines: [RouteTotals] = Self.baselines(for: current, in: previous.reading)
        let busiest: [RouteTrafficInterval.Route] = Self.busiest(
            of: zip(current, baselines).compactMap { RouteTrafficInterval.Route($0.label, $0.totals, since: $1) })
        return RouteTrafficInterval(span: now - previous.at, routes: busiest)
    }

    /// The order changes only with the configuration, so the labels rarely need hashing.
    private static func baselines(for current: Reading, in previous: Reading) -> [RouteTotals] {
        if current.elementsEqual(previous, by: { $0.label == $1.label }) { return previous.map { $0.totals } }
        let byLabel: [String: RouteTotals] = Dictionary(previous.map { ($0.label, $0.totals) }) { first, _ in first }
        return current.map { byLabel[$0.label] ?? RouteTotals() }
    }

    private static func busiest(of routes: [RouteTrafficInterval.Route]) -> [RouteTrafficInterval.Route] {
        let limit: Int = RouteTrafficInterval.Limit.routes
        var busiest: [RouteTrafficInterval.Route] = []
        for route in routes {
            let above: Int? = busiest.lastIndex { (route.requests, $0.label) < ($0.requests, route.label) }
            let rank: Int = above.map { $0 + 1 } ?? 0
            guard rank < limit else { continue }
            if busiest.count == limit { busiest.removeLast() }
            busiest.insert(route, at: rank)
            busiest[rank].label = route.label.truncated(toBytes: RouteTrafficInterval.Limit.labelBytes)
        }
        return busiest
    }
}

extension RouteTrafficInterval.Route {
    /// Computes a route's traffic from the difference between two readings of its counters. Returns nil if no request
    /// has completed since `previous`.
    fileprivate init?(_ label: String, _ totals: RouteTotals, since previous: RouteTotals) {
        // The counters of a route restart at zero if it was removed and added again.
        let baseline = previous.responses <= totals.responses ? previous : RouteTotals()
        let requests = totals.responses - baseline.responses
        if requests == 0 { return nil }
        self.init(
            label: label, requests: requests, errors: totals.serverErrors &- baseline.serverErrors,
            duration: totals.duration - baseline.duration)
        clientErrors = totals.clientErrors &- baseline.clientErrors
    }
}

extension RouteTrafficInterval: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        let offset = reader.offset
        span = Nanoseconds(try reader.read())
        guard span > .zero else { throw .invalid(label: "route sample duration", offset: offset) }
        routes = try reader.readList("busy routes", limit: Limit.routes)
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
