import HTTP
import Model

/// Writes the metrics by status code, reason and consumer, and those of failing routes and upstreams.
extension NodeMetrics {
    func write(outcomes page: inout PrometheusTextWriter) {
        page.family(
            "gwnode_response_codes_total", .counter, "Final responses by status code; 600 stands for all from 600 on.",
            proxy.statusCodes.sorted { $0.key < $1.key }.map { .init(Double($0.value), ("code", "\($0.key)")) })
        func reasons(refused: Bool) -> [PrometheusTextWriter.Sample] {
            RequestFailureReason.allCases.filter { ($0.kind == .refused) == refused }.map {
                .init(Double(proxy.failureReasons[$0.rawValue]), ("reason", "\($0.name)"))
            }
        }
        page.family(
            "gwnode_requests_refused_total", .counter, "Requests that were invalid or that a rule forbids, by reason.",
            reasons(refused: true))
        page.family(
            "gwnode_requests_failed_total", .counter,
            "Requests that were not refused and got no complete response from a backend, by reason.",
            reasons(refused: false))
        let errors = totals.routeErrors.sorted {
            ($0.key.route, $0.key.status, $0.key.reason?.rawValue ?? -1)
                < ($1.key.route, $1.key.status, $1.key.reason?.rawValue ?? -1)
        }
        page.family(
            "gwnode_route_errors_total", .counter,
            "Requests with a status from 400 on or a reason, by route, status code and reason.",
            errors.map { error, count in
                let reason = error.reason.map { "\($0.name)" } ?? "none"
                return .init(Double(count), ("route", error.route), ("code", "\(error.status)"), ("reason", reason))
            })
        for kind in [FailingTraffic.Subject.Kind.route, .upstream] {
            page.family(
                "gwnode_\(kind.rawValue)_failing", .gauge,
                "1 while most requests to the \(kind.rawValue) fail on this node, with the commonest reason.",
                failing.filter { $0.subject.kind == kind }.map {
                    .init(1, (kind.rawValue, $0.subject.name), ("reason", $0.cause.name))
                })
        }
    }

    func write(consumers page: inout PrometheusTextWriter) {
        let consumers = totals.consumers.sorted { $0.key < $1.key }
        page.family(
            "gwnode_consumer_responses_total", .counter, "Final responses by consumer and status class.",
            consumers.flatMap { name, consumer in
                consumer.responses.enumerated().map { index, count in
                    .init(Double(count), ("consumer", name), ("class", "\(index + 1)xx"))
                }
            })
        page.family(
            "gwnode_consumer_refused_total", .counter, "Requests of the consumer that the gateway refused.",
            consumers.map { .init(Double($0.value.refused), ("consumer", $0.key)) })
    }
}
