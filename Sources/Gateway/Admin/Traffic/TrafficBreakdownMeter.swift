import HTTP
import Model
import Posix

/// Produces a `TrafficBreakdown` from the differences between successive readings of monotonic counters.
package struct TrafficBreakdownMeter: Sendable {
    package struct Reading: Sendable {
        package var proxy: ProxyStatistics
        /// The number of 4xx responses of each upstream that has had any.
        package var upstreamClientErrors: [String: UInt64] = [:]
        /// The counts of each backend that has had requests.
        package var backends: [BackendKey: (requests: UInt64, failures: UInt64)] = [:]

        package init(_ proxy: ProxyStatistics, upstreams: [(name: String, stats: UpstreamStats)] = []) {
            self.proxy = proxy
            for (name, stats) in upstreams where stats.responses[3] > 0 {
                upstreamClientErrors[name] = stats.responses[3]
            }
        }
    }

    private typealias Limit = TrafficBreakdown.Limit

    private var last: (at: Instant, reading: Reading)?

    package init() {}

    /// Returns the traffic since the previous call, which is none on the first.
    package mutating func sample(
        _ reading: Reading, _ tallies: RequestTallies, failing: [FailingTraffic], at now: Instant
    ) -> TrafficBreakdown {
        defer { last = (now, reading) }
        guard let (start, previous) = last, now > start else { return TrafficBreakdown() }
        let interval = Interval(span: now - start)
        let (new, old) = (reading.proxy, previous.proxy)
        var result = TrafficBreakdown()
        let statuses = new.statusCodes.increases(since: old.statusCodes)
        result.statuses = statuses.largest(Limit.rows, tieBreak: \.self).mapValues(interval.rate)
        result.responses.all = interval.rate(statuses.values.reduce(0, +))
        result.responses.clientErrors = interval.rate(from: old.responses[3], to: new.responses[3])
        result.responses.errors = interval.rate(from: old.responses[4], to: new.responses[4])
        for reason in RequestFailureReason.allCases {
            let rate = interval.rate(from: old.failureReasons[reason.rawValue], to: new.failureReasons[reason.rawValue])
            if rate.hundredths == 0 { continue }
            if reason.kind == .refused { result.responses.refused = result.responses.refused + rate }
            let errors = tallies.routeErrors.filter { $0.key.reason == reason }
            let route = errors.largest(1, tieBreak: \.route).first?.key.route
            result.reasons["\(reason.name)"] = .init(rate: rate, route: route ?? "")
        }
        result.consumers = interval.consumers(tallies.consumers)
        result.upstreamClientErrors = reading.upstreamClientErrors.increases(since: previous.upstreamClientErrors)
            .largest(Limit.rows, tieBreak: \.self).mapValues(interval.rate)
        result.backends = interval.backends(reading, since: previous)
        result.cache = interval.cache(new, since: old)
        result.failing = failing.prefix(Limit.failing).map {
            .init(
                kind: $0.subject.kind.rawValue, name: $0.subject.name, reason: $0.cause.name,
                failed: UInt32(clamping: $0.failed), requests: UInt32(clamping: $0.requests), since: $0.since)
        }
        return result
    }

    private struct Interval {
        let span: Nanoseconds

        func rate(_ count: Int) -> TrafficBreakdown.Rate {
            .init(hundredths: UInt32(min((Double(count) * 100 / span.seconds).rounded(), Double(UInt32.max))))
        }

        func rate(from old: UInt64, to new: UInt64) -> TrafficBreakdown.Rate { rate(increase(from: old, to: new)) }

        func consumers(_ tallies: [RequestTallies.ConsumerRequests]) -> [String: TrafficBreakdown.Requests] {
            let counts = Dictionary(tallies.map { ($0.name, $0.count) }, uniquingKeysWith: +)
            var busiest = counts.largest(Limit.rows, tieBreak: \.self).mapValues { _ in TrafficBreakdown.Requests() }
            for tally in tallies {
                guard let sum = busiest[tally.name] else { continue }
                let (rate, none) = (rate(tally.count), TrafficBreakdown.Rate())
                busiest[tally.name] =
                    sum
                    + TrafficBreakdown.Requests(
                        all: rate, clientErrors: tally.statusClass == 4 ? rate : none,
                        refused: tally.isRefused ? rate : none, errors: tally.statusClass == 5 ? rate : none)
            }
            return busiest
        }

        func backends(_ reading: Reading, since previous: Reading) -> [TrafficBreakdown.Backend] {
            let rates = reading.backends.map { key, counts in
                (key: key, counts: counts, rate: rate(from: previous.backends[key]?.requests ?? 0, to: counts.requests))
            }
            let sorted = rates.sorted { ($1.rate, $1.counts.requests, $0.key) < ($0.rate, $0.counts.requests, $1.key) }
            return sorted.prefix(Limit.backends).map { key, counts, requestRate in
                TrafficBreakdown.Backend(
                    upstream: key.upstream, address: key.address.description, requestRate: requestRate,
                    failureRate: rate(from: previous.backends[key]?.failures ?? 0, to: counts.failures),
                    requests: counts.requests, failures: counts.failures)
            }
        }

        func cache(_ new: ProxyStatistics, since old: ProxyStatistics) -> TrafficBreakdown.Cache {
            guard new.cacheHits + new.cacheMisses + new.cachePasses > 0 || new.cachedResponses > 0 else {
                return .init()
            }
            return TrafficBreakdown.Cache(
                hits: rate(from: old.cacheHits, to: new.cacheHits),
                misses: rate(from: old.cacheMisses, to: new.cacheMisses),
                bypasses: rate(from: old.cachePasses, to: new.cachePasses),
                responses: UInt64(clamping: new.cachedResponses), bytes: UInt64(clamping: new.cachedBytes),
                capacityBytes: UInt64(clamping: new.cacheCapacityBytes))
        }
    }
}

/// A counter restarts at zero if its upstream or backend was removed and added again.
private func increase(from old: UInt64, to new: UInt64) -> Int { Int(clamping: new >= old ? new - old : new) }

extension Dictionary where Value == UInt64 {
    fileprivate func increases(since old: Self) -> [Key: Int] {
        var result: [Key: Int] = [:]
        for (key, count) in self where count != old[key] { result[key] = increase(from: old[key] ?? 0, to: count) }
        return result
    }
}
