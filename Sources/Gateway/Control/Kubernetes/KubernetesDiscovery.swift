import Model
import Posix

/// Turns the reports of the watchers into the addresses of the Services that a configuration uses.
package struct KubernetesDiscovery: Sendable {
    /// The objects from which the addresses of a Service were computed.
    private struct Source: Equatable {
        var slices: [KubernetesObject]
        var service: KubernetesObject?
    }

    private var results: [KubernetesServicePort: (source: Source, result: KubernetesServiceAddresses)] = [:]

    package init() {}

    /// Returns one query for the EndpointSlices of each namespace, and one for its Services if a port is a number.
    package static func queries(for services: Set<KubernetesServicePort>) -> [KubernetesQuery] {
        Dictionary(grouping: services, by: \.namespace).flatMap { namespace, services in
            [
                KubernetesQuery(.endpointSlices, namespace: namespace, services: Set(services.map(\.name))),
                KubernetesQuery(
                    .services, namespace: namespace, services: Set(services.filter(\.needsService).map(\.name))),
            ].filter { !$0.services.isEmpty }
        }
    }

    /// The addresses of each Service for which the API has answered.
    package var addresses: [KubernetesServicePort: Set<SocketAddress>] { results.mapValues(\.result.addresses) }

    package func problem(of service: KubernetesServicePort) -> String? { results[service]?.result.problem }

    /// Recomputes the Services whose objects have changed. Those without a list keep their addresses.
    package mutating func update(
        _ services: Set<KubernetesServicePort>, _ reports: [KubernetesQuery: KubernetesWatcher.Report]
    ) {
        var lists: [KubernetesResource: [String: [String: [KubernetesObject]]]] = [:]
        for (query, report) in reports { lists[query.resource, default: [:]][query.namespace] = report.objects }
        results = results.filter { services.contains($0.key) }
        for service in services {
            guard let slices = lists[.endpointSlices]?[service.namespace] else { continue }
            var source = Source(slices: slices[service.name] ?? [])
            if service.needsService {
                guard let objects = lists[.services]?[service.namespace] else { continue }
                source.service = objects[service.name]?.first
            }
            if results[service]?.source == source { continue }
            let result = KubernetesServiceAddresses(service.port, slices: source.slices, service: source.service)
            results[service] = (source, result)
        }
    }
}

extension KubernetesServicePort {
    fileprivate var needsService: Bool { if case .number = port { true } else { false } }
}
