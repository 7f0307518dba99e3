import Posix

/// What a node's busiest routes did in about a second.
package struct RouteTraffic: Equatable, Sendable {
    package struct Route: Equatable, Sendable {
        /// As metrics and logs call it.
        package var label: String
        /// Those that ended with a response; without tunnels, which last as long as they like.
        package var requests: UInt64
        /// Responses of class 5xx.
        package var errors: UInt64
        /// From the head to the last byte, of all requests together.
        package var duration: Nanoseconds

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
    /// The busiest first; none where nobody asks for anything.
    package var routes: [Route]

    package init(span: Nanoseconds = .seconds(1), routes: [Route] = []) {
        self.span = span
        self.routes = routes
    }
}

/// Finds the busiest routes by counters that only rise.
package struct RouteSampler: Sendable {
    private struct Load: Equatable {
        var requests: UInt64
        var active: Int
    }

    private var last: (at: Instant, load: Load, measures: [String: RouteMeasures])?
    private var nextSample = Instant.zero

    package init() {}

    /// Nil where the sample before still counts. `measures` is asked only when there was traffic.
    package mutating func sample(
        _ proxy: ProxyStatistics, _ measures: () -> [(label: String, measures: RouteMeasures)], at now: Instant
    ) -> RouteTraffic? {
        guard now >= nextSample else { return nil }
        let load = Load(requests: proxy.requests, active: proxy.activeRequests)
        if load.active == 0, last?.load == load {
            last?.at = now
            return RouteTraffic()
        }
        let present = measures()
        // Thousands of routes take some milliseconds to look at.
        nextSample = now + .milliseconds(UInt64(present.count))
        let earlier = last
        last = (now, load, Dictionary(present.map { ($0.label, $0.measures) }) { first, _ in first })
        guard let earlier, now > earlier.at else { return RouteTraffic() }
        let routes = present.compactMap { label, measures in
            RouteTraffic.Route(label, measures, since: earlier.measures[label] ?? RouteMeasures())
        }
        let busiest = routes.sorted { ($1.requests, $0.label) < ($0.requests, $1.label) }
        return RouteTraffic(span: now - earlier.at, routes: Array(busiest.prefix(RouteTraffic.Limit.routes)))
    }
}

extension RouteTraffic.Route {
    /// Nil for a route that nobody asked for.
    fileprivate init?(_ label: String, _ measures: RouteMeasures, since earlier: RouteMeasures) {
        // A route that was removed and came back begins at zero.
        let before = earlier.requestCount <= measures.requestCount ? earlier : RouteMeasures()
        let requests = measures.timedCount &- before.timedCount
        if requests == 0 { return nil }
        self.init(
            label: label.cutOff(atBytes: RouteTraffic.Limit.labelBytes), requests: requests,
            errors: measures.responses[4] &- before.responses[4], duration: measures.duration - before.duration)
    }
}

extension RouteMeasures {
    fileprivate var timedCount: UInt64 { durations.reduce(0, &+) }
}

extension RouteTraffic: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(DecodingFault) {
        let offset = reader.offset
        span = Nanoseconds(try reader.read())
        guard span > .zero else { throw .invalid(what: "span of routes", offset: offset) }
        routes = try reader.readList("busy routes", limit: Limit.routes)
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(span.count)
        writer.write(list: routes)
    }
}

extension RouteTraffic.Route: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(DecodingFault) {
        label = try reader.readText("route", limit: RouteTraffic.Limit.labelBytes)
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
