import Model
import Posix
import Raft
import State

/// The response body of `GET /v1/live`: the cluster's current traffic as the responding node sees it. Rates cover the
/// last second.
package struct LiveDocument: Codable, Sendable {
    package struct Rates: Codable, Sendable {
        package var requestsPerSecond: Double
        /// The rate of 5xx responses.
        package var errorsPerSecond: Double
        package var retriesPerSecond: Double
        /// The median latency of completed requests, from the request head to the last response byte. Null if no
        /// request completed.
        @NullIfAbsent package var p50Milliseconds: Double?
        @NullIfAbsent package var p90Milliseconds: Double?
        @NullIfAbsent package var p99Milliseconds: Double?
    }

    package struct Upstream: Codable, Sendable {
        package var name: String
        package var rates: Rates
    }

    package struct Node: Codable, Sendable {
        package var id: UInt64
        package var name: String
        /// False if there is no recent traffic sample from the node, because it is unreachable or has just started.
        package var known: Bool
        package var rates: Rates
        package var activeRequests: Int
        package var clientConnections: Int
        package var receivedBytesPerSecond: Double
        package var sentBytesPerSecond: Double
        /// The node's busiest upstreams.
        package var upstreams: [Upstream]
    }

    /// The rates of the whole cluster at one point in time.
    package struct Point: Codable, Sendable {
        package var at: String
        package var rates: Rates
    }

    /// The time at which these traffic statistics were taken, in RFC 3339 format.
    package var at: String
    package var total: Rates
    package var nodes: [Node]
    /// The rates of each upstream, summed over all nodes, in configuration order.
    package var upstreams: [Upstream]
    /// The busiest routes, summed over all nodes. Older versions omit this key.
    package var routes: [Route]?
    /// The rate limit keys that are close to their limit or have exceeded it. Older versions omit this key.
    package var limits: [LimitedKey]?

    package var point: Point { Point(at: at, rates: total) }
}

extension ClusterStatusInputs {
    /// A traffic sample that is older than this is ignored as out of date.
    private static let maxSampleAge = Nanoseconds.seconds(3)

    package func liveDocument(at time: WallTime) -> LiveDocument {
        let samples = directory.members.map { member in (member, trafficSample(of: member.id)) }
        let availableSamples = samples.compactMap(\.1)
        return LiveDocument(
            at: time.description, total: LiveDocument.Rates(availableSamples),
            nodes: samples.map { LiveDocument.Node($0, $1) },
            upstreams: (configuration?.upstreams ?? []).map { upstream in
                let parts = availableSamples.compactMap { sample in
                    sample.upstreams.first { $0.name == upstream.name }.map { (sample.span, $0) }
                }
                return LiveDocument.Upstream(name: upstream.name, rates: LiveDocument.Rates(parts))
            }, routes: busiestRoutes, limits: limitedKeys)
    }

    func trafficSample(of id: NodeID) -> NodeTrafficInterval? {
        if id == node { return localSample }
        guard isAlive(id), let lastReport = lastReports[id], let sample = lastReport.sample else { return nil }
        return now - lastReport.sampledAt < Self.maxSampleAge ? sample : nil
    }
}

extension LiveDocument.Node {
    fileprivate init(_ member: MemberDirectory.Entry, _ sample: NodeTrafficInterval?) {
        let seconds = sample.map(\.span.seconds) ?? 1
        self.init(
            id: member.id.number, name: member.name, known: sample != nil,
            rates: LiveDocument.Rates(sample.map { [$0] } ?? []), activeRequests: sample?.activeRequests ?? 0,
            clientConnections: sample?.clientConnections ?? 0,
            receivedBytesPerSecond: Double(sample?.bytesReceived ?? 0) / seconds,
            sentBytesPerSecond: Double(sample?.bytesSent ?? 0) / seconds,
            upstreams: (sample?.upstreams ?? []).map { upstream in
                LiveDocument.Upstream(
                    name: upstream.name, rates: LiveDocument.Rates([(sample?.span ?? .zero, upstream)]))
            })
    }
}

extension LiveDocument.Rates {
    /// Computes the combined traffic rates from one sample per node.
    fileprivate init(_ samples: [NodeTrafficInterval]) {
        let upstreams = samples.flatMap { sample in sample.upstreams.map { (sample.span, $0) } }
        self.init(upstreams)
        // Sum each node's total rather than its per-upstream counts, because the total also includes requests that
        // matched no route.
        requestsPerSecond = samples.reduce(0) { $0 + Double($1.requests) / $1.span.seconds }
        errorsPerSecond = samples.reduce(0) { $0 + Double($1.errors) / $1.span.seconds }
    }

    /// Sums the rates of per-upstream samples, which may come from different nodes.
    fileprivate init(_ parts: [(span: Nanoseconds, upstream: NodeTrafficInterval.Upstream)]) {
        var durations = LatencyHistogram()
        for part in parts { durations.add(part.upstream.durations) }
        func sum(_ count: (NodeTrafficInterval.Upstream) -> UInt64) -> Double {
            parts.reduce(0) { $0 + Double(count($1.upstream)) / max($1.span.seconds, 1e-3) }
        }
        self.init(
            requestsPerSecond: sum(\.requests), errorsPerSecond: sum(\.errors), retriesPerSecond: sum(\.retries),
            p50Milliseconds: durations.quantile(0.5)?.milliseconds,
            p90Milliseconds: durations.quantile(0.9)?.milliseconds,
            p99Milliseconds: durations.quantile(0.99)?.milliseconds)
    }
}
