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
        /// The rate of 4xx responses. Absent for an upstream that has none.
        package var clientErrorsPerSecond: Double?
        /// The rate of requests that the gateway refused itself. Absent for upstreams.
        package var refusedPerSecond: Double?
        /// The rate of all final responses, of which the errors are a share. Absent for upstreams.
        package var responsesPerSecond: Double?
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
    /// The busiest routes, summed over all nodes.
    package var routes: [Route]
    /// The rate limit keys that are close to their limit or have exceeded it.
    package var limits: [LimitedKey]
    /// The commonest status codes. This key and the following ones are absent if they would be empty.
    package var statuses: [Status]?
    package var reasons: [Reason]?
    /// The busiest consumers.
    package var consumers: [Consumer]?
    /// The busiest backends.
    package var backends: [Backend]?
    package var cache: Cache?
    package var failing: [Failing]?

    package var point: Point { Point(at: at, rates: total) }
}

private typealias NodeTraffic = (sample: NodeTrafficInterval, breakdown: TrafficBreakdown)

extension ClusterStatusInputs {
    /// A traffic sample that is older than this is ignored as out of date.
    private static let maxSampleAge = Nanoseconds.seconds(3)

    package func liveDocument(at time: WallTime) -> LiveDocument {
        let members = directory.members.map { member in (member: member, traffic: traffic(of: member.id)) }
        let available = members.compactMap(\.traffic)
        var upstreamParts: [String: [(span: Nanoseconds, upstream: NodeTrafficInterval.Upstream)]] = [:]
        for sample in available.map(\.sample) {
            for upstream in sample.upstreams {
                upstreamParts[upstream.name, default: []].append((sample.span, upstream))
            }
        }
        var document = LiveDocument(
            at: time.description, total: totalRates(of: available),
            nodes: members.map { LiveDocument.Node($0.member, $0.traffic) },
            upstreams: (configuration?.upstreams ?? []).map {
                LiveDocument.Upstream($0.name, upstreamParts[$0.name] ?? [], available)
            }, routes: busiestRoutes, limits: limitedKeys)
        document.setBreakdowns(members.compactMap { member, traffic in traffic.map { (member.name, $0.breakdown) } })
        return document
    }

    /// Sums the nodes' rates. When a node dies, the samples of its successor lag behind, so its own last sample stands
    /// in for them until it is out of date. Otherwise each failover would look like a second without requests.
    private func totalRates(of available: [NodeTraffic]) -> LiveDocument.Rates {
        let lost = lastReports.compactMap { id, lastReport -> NodeTraffic? in
            guard !isAlive(id), now - lastReport.sampledAt < Self.maxSampleAge else { return nil }
            return lastReport.sample.map { ($0, lastReport.vitals.traffic) }
        }
        let (current, last) = (LiveDocument.Rates(available), LiveDocument.Rates(lost))
        return last.requestsPerSecond > current.requestsPerSecond ? last : current
    }

    private func traffic(of id: NodeID) -> NodeTraffic? {
        let breakdown = id == node ? localVitals.traffic : lastReports[id]?.vitals.traffic
        return trafficSample(of: id).map { ($0, breakdown ?? TrafficBreakdown()) }
    }

    func trafficSample(of id: NodeID) -> NodeTrafficInterval? {
        if id == node { return localSample }
        guard isAlive(id), let lastReport = lastReports[id], let sample = lastReport.sample else { return nil }
        return now - lastReport.sampledAt < Self.maxSampleAge ? sample : nil
    }
}

extension LiveDocument.Node {
    fileprivate init(_ member: MemberDirectory.Entry, _ traffic: NodeTraffic?) {
        let (sample, parts) = (traffic?.sample, traffic.map { [$0] } ?? [])
        let seconds = sample.map(\.span.seconds) ?? 1
        self.init(
            id: member.id.number, name: member.name, known: sample != nil,
            rates: LiveDocument.Rates(parts), activeRequests: sample?.activeRequests ?? 0,
            clientConnections: sample?.clientConnections ?? 0,
            receivedBytesPerSecond: Double(sample?.bytesReceived ?? 0) / seconds,
            sentBytesPerSecond: Double(sample?.bytesSent ?? 0) / seconds,
            upstreams: (sample?.upstreams ?? []).map { upstream in
                LiveDocument.Upstream(upstream.name, [(sample?.span ?? .zero, upstream)], parts)
            })
    }
}

extension LiveDocument.Upstream {
    fileprivate init(
        _ name: String, _ parts: [(span: Nanoseconds, upstream: NodeTrafficInterval.Upstream)], _ nodes: [NodeTraffic]
    ) {
        self.init(name: name, rates: LiveDocument.Rates(parts))
        let clientErrors = nodes.compactMap { $0.breakdown.upstreamClientErrors[name] }
        if !clientErrors.isEmpty { rates.clientErrorsPerSecond = clientErrors.reduce(.init(), +).perSecond }
    }
}

extension LiveDocument.Rates {
    /// Computes the combined traffic rates from one sample per node.
    fileprivate init(_ nodes: [NodeTraffic]) {
        let samples = nodes.map(\.sample)
        let upstreams = samples.flatMap { sample in sample.upstreams.map { (sample.span, $0) } }
        self.init(upstreams)
        // Sum each node's total rather than its per-upstream counts, because the total also includes requests that
        // matched no route.
        requestsPerSecond = samples.reduce(0) { $0 + Double($1.requests) / $1.span.seconds }
        errorsPerSecond = samples.reduce(0) { $0 + Double($1.errors) / $1.span.seconds }
        let sum = nodes.map(\.breakdown.responses).reduce(TrafficBreakdown.Requests(), +)
        clientErrorsPerSecond = sum.clientErrors.perSecond
        refusedPerSecond = sum.refused.perSecond
        // A node's two reports may be from different seconds. Its requests then stand in for missing responses, and no
        // share may exceed the whole.
        let responses = nodes.reduce(0.0) { total, node in
            let reported = node.breakdown.responses.all.perSecond
            return total + (reported > 0 ? reported : Double(node.sample.requests) / node.sample.span.seconds)
        }
        responsesPerSecond = max(responses, errorsPerSecond + sum.clientErrors.perSecond)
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
