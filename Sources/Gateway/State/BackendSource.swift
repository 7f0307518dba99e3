import Model
import Posix

/// A source of backends other than the static addresses in the gateway file, with its current contents.
package enum BackendSource: Equatable, Sendable {
    /// The addresses that the upstreams' DNS names resolve to.
    case dns(ResolvedBackends)
    /// The endpoints of the upstreams' Kubernetes Services.
    case kubernetes(KubernetesEndpoints)
    /// The backends that have registered themselves through the admin API.
    case registrations(BackendRegistrations)

    /// Returns the source's backends for `upstream`, in an order that is the same on every node.
    fileprivate func backends(of upstream: Upstream) -> [Backend] {
        switch self {
        case .dns(let resolved): resolved.backends(of: upstream)
        case .kubernetes(let endpoints): endpoints.backends(of: upstream)
        case .registrations(let registrations): registrations.backends(of: upstream)
        }
    }
}

extension GatewayConfiguration {
    /// Returns the configuration with the backends of `sources` appended to each upstream's static ones. If an address
    /// occurs more than once in an upstream, the first occurrence wins.
    package func merged(with sources: [BackendSource]) -> GatewayConfiguration {
        var merged = self
        for (index, upstream) in upstreams.enumerated() {
            var addresses = Set(upstream.backends.map(\.address))
            for source in sources {
                for backend in source.backends(of: upstream)
                where upstream.permits(backend.address) && addresses.insert(backend.address).inserted {
                    merged.upstreams[index].backends.append(backend)
                }
            }
        }
        return merged
    }
}

extension GatewayConfiguration {
    /// Returns the backends of `sources` that `merged(with:)` leaves out because they are outside their part's grant.
    package func refusedBackends(of sources: [BackendSource]) -> [BackendKey] {
        upstreams.filter { $0.grantedNetworks != nil }.flatMap { upstream in
            sources.flatMap { $0.backends(of: upstream) }.filter { !upstream.permits($0.address) }.map {
                BackendKey(upstream: upstream.name, address: $0.address)
            }
        }
    }
}
