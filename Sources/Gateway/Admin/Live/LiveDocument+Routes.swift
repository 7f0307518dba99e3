import Posix
import Raft
import State

extension LiveDocument {
    /// The current traffic of one route.
    package struct Route: Codable, Sendable {
        package var name: String
        package var requestsPerSecond: Double
        /// The rate of 5xx responses.
        package var errorsPerSecond: Double
        /// The mean time from the request head to the last byte of the response.
        package var meanMilliseconds: Double
        /// The rate of 4xx responses.
        package var clientErrorsPerSecond: Double

        package init(
            name: String, requestsPerSecond: Double, errorsPerSecond: Double, meanMilliseconds: Double,
            clientErrorsPerSecond: Double
        ) {
            self.clientErrorsPerSecond = clientErrorsPerSecond
            self.name = name
            self.requestsPerSecond = requestsPerSecond
            self.errorsPerSecond = errorsPerSecond
            self.meanMilliseconds = meanMilliseconds
        }
    }
}

extension ClusterStatusInputs {
    /// The busiest routes, summed over all nodes and sorted by request rate in descending order.
    var busiestRoutes: [LiveDocument.Route] {
        var routes: [String: LiveDocument.Route] = [:]
        for traffic in directory.members.compactMap({ routeTraffic(of: $0.id) }) {
            for route in traffic.routes {
                let existing = routes[route.label]
                let rate = Double(route.requests) / traffic.span.seconds
                let sum = (existing?.requestsPerSecond ?? 0) + rate
                let clientErrorRate = Double(route.clientErrors) / traffic.span.seconds
                let mean = route.duration.milliseconds / Double(max(route.requests, 1))
                routes[route.label] = LiveDocument.Route(
                    name: route.label, requestsPerSecond: sum,
                    errorsPerSecond: (existing?.errorsPerSecond ?? 0) + Double(route.errors) / traffic.span.seconds,
                    meanMilliseconds: ((existing?.meanMilliseconds ?? 0) * (sum - rate) + mean * rate) / sum,
                    clientErrorsPerSecond: (existing?.clientErrorsPerSecond ?? 0) + clientErrorRate)
            }
        }
        let sorted = routes.values.sorted { ($1.requestsPerSecond, $0.name) < ($0.requestsPerSecond, $1.name) }
        return Array(sorted.prefix(RouteTrafficInterval.Limit.routes))
    }

    private func routeTraffic(of id: NodeID) -> RouteTrafficInterval? {
        if id == node { return localVitals.routes }
        return isAlive(id) ? lastReports[id]?.vitals.routes : nil
    }
}
