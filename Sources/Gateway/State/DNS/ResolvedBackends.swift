import Model
import Posix

/// Identifies a DNS name among the backends of an upstream, as written in the configuration: `app.internal:8080`, or an
/// SRV service name.
package struct BackendDNSNameKey: Hashable, Comparable, Sendable, CustomStringConvertible {
    package var upstream: String
    package var name: String

    package init(upstream: String, name: String) {
        self.upstream = upstream.storedUpstreamName
        self.name = name
    }

    package static func < (left: BackendDNSNameKey, right: BackendDNSNameKey) -> Bool {
        (left.upstream, left.name) < (right.upstream, right.name)
    }

    /// The DNS name and its upstream. The upstream is omitted if it has the same name, as when a route names its
    /// backend directly.
    package var description: String { name == upstream ? name : "\(name) of \(upstream)" }
}

/// The replicated addresses that the DNS names of upstreams resolve to, so that all nodes use the same backends.
package struct ResolvedBackends: Equatable, Sendable {
    /// The endpoints of each DNS name. Every entry has at least one, and none has an address that is also configured
    /// statically.
    package internal(set) var entries: [BackendDNSNameKey: [DNSEndpoint]] = [:]

    package enum Limit {
        /// The maximum number of replicated endpoints over all DNS names. The leader does not propose more.
        package static let endpoints = 20_000
    }

    package init(_ entries: [BackendDNSNameKey: [DNSEndpoint]] = [:]) { self.entries = entries }

    var backends: Set<BackendKey> { Set(entries.flatMap { key, endpoints in endpoints.map { $0.backend(of: key) } }) }

    func contains(_ backend: BackendKey) -> Bool {
        entries.contains { key, endpoints in
            key.upstream == backend.upstream && endpoints.contains { .tcp($0.address) == backend.address }
        }
    }
}

extension DNSEndpoint {
    func backend(of key: BackendDNSNameKey) -> BackendKey { BackendKey(upstream: key.upstream, address: address) }
}

/// A command with which the leader replicates changed DNS results.
package struct ResolvedBackendsChange: Equatable, Sendable {
    package struct Entry: Equatable, Sendable {
        package var key: BackendDNSNameKey
        /// The DNS name's new endpoints. An empty list removes the name.
        package var endpoints: [DNSEndpoint]

        package init(_ key: BackendDNSNameKey, _ endpoints: [DNSEndpoint]) {
            self.key = key
            self.endpoints = endpoints
        }
    }

    package var names: [Entry]
    package var at: WallTime

    package init(_ names: [Entry], at: WallTime) {
        self.names = names
        self.at = at
    }
}

extension ClusterState {
    mutating func apply(_ change: ResolvedBackendsChange) -> StateCommandOutcome {
        let before = resolvedBackends
        let previousBackends = before.backends
        let registered = Set(registeredBackends)
        for entry in change.names {
            let endpoints = entry.endpoints.filter { endpoint in
                let backend = endpoint.backend(of: entry.key)
                return backends[backend] == nil || previousBackends.contains(backend) || registered.contains(backend)
                    || kubernetesEndpoints.contains(backend)
            }
            let previous = Set((before.entries[entry.key] ?? []).map(\.address))
            resolvedBackends.entries[entry.key] = endpoints.isEmpty ? nil : endpoints
            let current = Set(endpoints.map(\.address))
            if current == previous { continue }
            journal.append(
                .nameResolved(
                    entry.key, addresses: current.count, new: current.subtracting(previous).count,
                    gone: previous.subtracting(current).count), at: change.at)
        }
        if resolvedBackends == before { return .unchanged }
        let current = resolvedBackends.backends
        for backend in previousBackends where !current.contains(backend) && !registered.contains(backend) {
            if !kubernetesEndpoints.contains(backend) { backends[backend] = nil }
        }
        for backend in current where backends[backend] == nil { backends[backend] = ReplicatedBackendState() }
        return .applied
    }

    /// Removes the resolved addresses that a new configuration lists statically, because the configured backend takes
    /// precedence.
    mutating func removeResolvedAddresses(configuredAs configured: [BackendKey]) {
        let configured = Set(configured)
        for (key, endpoints) in resolvedBackends.entries {
            let remaining = endpoints.filter { !configured.contains($0.backend(of: key)) }
            if remaining.count < endpoints.count { resolvedBackends.entries[key] = remaining.isEmpty ? nil : remaining }
        }
    }
}
