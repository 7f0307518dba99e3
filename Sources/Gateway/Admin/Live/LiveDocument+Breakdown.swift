import HTTP
import Posix
import Raft
import State

extension LiveDocument {
    package struct Status: Codable, Sendable {
        package var status: Int
        package var perSecond: Double
    }

    /// The requests that got no complete response from a backend for one reason.
    package struct Reason: Codable, Sendable {
        package var reason: String
        /// `refused` by the gateway's rules, `failed`, or `aborted` by the client or a planned move.
        package var kind: String
        package var text: String
        package var perSecond: Double
        /// The route on which the reason is commonest. Absent if the requests matched none.
        package var route: String?
    }

    package struct Consumer: Codable, Sendable {
        package var name: String
        package var requestsPerSecond: Double
        package var clientErrorsPerSecond: Double
        package var refusedPerSecond: Double
        package var errorsPerSecond: Double
    }

    package struct Backend: Codable, Sendable {
        package var upstream: String
        package var address: String
        package var requestsPerSecond: Double
        package var failuresPerSecond: Double
        /// The total since the nodes started.
        package var requests: UInt64
        package var failures: UInt64
    }

    package struct Cache: Codable, Sendable {
        package var hitsPerSecond: Double
        package var missesPerSecond: Double
        package var bypassesPerSecond: Double
        package var responses: UInt64
        package var bytes: UInt64
        package var capacityBytes: UInt64
    }

    /// A route or an upstream whose requests mostly fail on one node.
    package struct Failing: Codable, Sendable {
        /// `route` or `upstream`.
        package var kind: String
        package var name: String
        package var node: String
        /// The commonest reason, or a backend's own result, such as `status-500` or `grpc-UNAVAILABLE`.
        package var reason: String
        package var failed: Int
        package var requests: Int
        package var since: String
    }

    /// Sets the lists that sum the nodes' breakdowns. Empty ones stay absent.
    mutating func setBreakdowns(_ nodes: [(name: String, traffic: TrafficBreakdown)]) {
        let all = nodes.map(\.traffic)
        let statusRates = Dictionary(all.flatMap { $0.statuses.map { ($0.key, $0.value) } }, uniquingKeysWith: +)
        statuses = statusRates.busiest(TrafficBreakdown.Limit.rows, by: \.self) {
            Status(status: Int($0), perSecond: $1.perSecond)
        }
        reasons = Self.reasons(of: all)
        let consumerRates = Dictionary(all.flatMap { $0.consumers.map { ($0.key, $0.value) } }, uniquingKeysWith: +)
        consumers = consumerRates.busiest(TrafficBreakdown.Limit.rows, by: \.all) { name, requests in
            Consumer(
                name: name, requestsPerSecond: requests.all.perSecond,
                clientErrorsPerSecond: requests.clientErrors.perSecond, refusedPerSecond: requests.refused.perSecond,
                errorsPerSecond: requests.errors.perSecond)
        }
        backends = Self.backends(of: all)
        cache = Self.cache(of: all)
        let failing = nodes.flatMap { node, traffic in
            traffic.failing.map {
                Failing(
                    kind: $0.kind, name: $0.name, node: node, reason: $0.reason, failed: Int($0.failed),
                    requests: Int($0.requests), since: $0.since.description)
            }
        }
        self.failing = failing.isEmpty ? nil : failing
    }

    private static func reasons(of all: [TrafficBreakdown]) -> [Reason]? {
        let sums = Dictionary(all.flatMap { $0.reasons.map { ($0.key, $0.value) } }) { left, right in
            TrafficBreakdown.Reason(rate: left.rate + right.rate, route: (left.rate < right.rate ? right : left).route)
        }
        return sums.busiest(TrafficBreakdown.Limit.reasons, by: \.rate) { name, sum in
            let known = RequestFailureReason.allCases.first { "\($0.name)" == name }
            let kind =
                switch known?.kind {
                case .refused: "refused"
                case .aborted: "aborted"
                case .upstream, .gateway, nil: "failed"
                }
            return Reason(
                reason: name, kind: kind, text: known?.summary ?? "", perSecond: sum.rate.perSecond,
                route: sum.route.isEmpty ? nil : sum.route)
        }
    }

    private static func backends(of all: [TrafficBreakdown]) -> [Backend]? {
        let sums = Dictionary(all.flatMap(\.backends).map { ("\($0.upstream) \($0.address)", $0) }) { left, right in
            TrafficBreakdown.Backend(
                upstream: left.upstream, address: left.address, requestRate: left.requestRate + right.requestRate,
                failureRate: left.failureRate + right.failureRate, requests: left.requests &+ right.requests,
                failures: left.failures &+ right.failures)
        }
        return sums.busiest(TrafficBreakdown.Limit.backends, by: \.requestRate) { _, sum in
            Backend(
                upstream: sum.upstream, address: sum.address, requestsPerSecond: sum.requestRate.perSecond,
                failuresPerSecond: sum.failureRate.perSecond, requests: sum.requests, failures: sum.failures)
        }
    }

    private static func cache(of all: [TrafficBreakdown]) -> Cache? {
        let caches = all.map(\.cache).filter { $0 != TrafficBreakdown.Cache() }
        if caches.isEmpty { return nil }
        func rate(_ value: (TrafficBreakdown.Cache) -> TrafficBreakdown.Rate) -> Double {
            caches.map(value).reduce(TrafficBreakdown.Rate(), +).perSecond
        }
        func sum(_ value: (TrafficBreakdown.Cache) -> UInt64) -> UInt64 { caches.map(value).reduce(0, &+) }
        return Cache(
            hitsPerSecond: rate(\.hits), missesPerSecond: rate(\.misses), bypassesPerSecond: rate(\.bypasses),
            responses: sum(\.responses), bytes: sum(\.bytes), capacityBytes: sum(\.capacityBytes))
    }
}

extension Dictionary where Key: Comparable {
    /// Returns rows for the entries with the highest rates, or nil if there are no entries.
    fileprivate func busiest<Row>(_ limit: Int, by rate: (Value) -> TrafficBreakdown.Rate, row: (Key, Value) -> Row)
        -> [Row]?
    {
        if isEmpty { return nil }
        return sorted { (rate($1.value), $0.key) < (rate($0.value), $1.key) }.prefix(limit).map {
            row($0.key, $0.value)
        }
    }
}
