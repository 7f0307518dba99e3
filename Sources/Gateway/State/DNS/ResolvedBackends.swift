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

    /// Maps DNS answers to the upstreams of `configuration`. Names without an answer are omitted.
    package init(_ configuration: GatewayConfiguration, _ answers: [DNSName: [DNSEndpoint]]) {
        var remainingCapacity = Limit.endpoints
        for upstream in configuration.upstreams where !upstream.names.isEmpty {
            let configured = Set(upstream.backends.compactMap(\.address.socketAddress))
            for name in upstream.names {
                let found = (answers[name.name] ?? []).map { endpoint in
                    var endpoint = endpoint
                    if endpoint.address.port == 0 { endpoint.address.port = name.port }
                    return endpoint
                }.filter { !configured.contains($0.address) }.prefix(remainingCapacity)
                remainingCapacity -= found.count
                if !found.isEmpty { entries[upstream.key(of: name)] = Array(found) }
            }
        }
    }

    /// Returns one backend for each address of the upstream's DNS names.
    func backends(of upstream: Upstream) -> [Backend] {
        upstream.names.flatMap { name in
            (entries[upstream.key(of: name)] ?? []).map { endpoint in
                Backend(
                    address: endpoint.address, weight: name.weight ?? endpoint.weight,
                    isBackup: name.isBackup || endpoint.isBackup, name: name.serverName)
            }
        }
    }

    /// Returns every DNS name in `configuration` with the endpoints that are stored for it.
    package func names(of configuration: GatewayConfiguration) -> [DNSName: [DNSEndpoint]] {
        var names: [DNSName: [DNSEndpoint]] = [:]
        for upstream in configuration.upstreams {
            for name in upstream.names {
                let endpoints = (entries[upstream.key(of: name)] ?? []).map { endpoint in
                    var endpoint = endpoint
                    if case .host = name.name { endpoint.address.port = 0 }
                    return endpoint
                }
                if endpoints.count >= names[name.name]?.count ?? 0 { names[name.name] = endpoints }
            }
        }
        return names
    }

    /// Returns the changes that update the stored endpoints to `answers` and remove names that are no longer in
    /// `configuration`. A name without an answer keeps its current endpoints.
    package func changes(to answers: ResolvedBackends, for configuration: GatewayConfiguration)
        -> [ResolvedBackendsChange.Entry]
    {
        let configuredKeys = Set(configuration.upstreams.flatMap { upstream in upstream.names.map(upstream.key) })
        let removals = entries.keys.filter { !configuredKeys.contains($0) }.map { ResolvedBackendsChange.Entry($0, []) }
        let updates = answers.entries.filter { configuredKeys.contains($0.key) && entries[$0.key] != $0.value }
        return (removals + updates.map { ResolvedBackendsChange.Entry($0.key, $0.value) }).sorted { $0.key < $1.key }
    }
}

extension DNSEndpoint {
    package func backend(of key: BackendDNSNameKey) -> BackendKey {
        BackendKey(upstream: key.upstream, address: address)
    }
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

extension Upstream {
    package func key(of name: BackendDNSName) -> BackendDNSNameKey {
        BackendDNSNameKey(upstream: self.name, name: name.description)
    }
}

extension GatewayConfiguration {
    package var hasDNSNames: Bool { upstreams.contains { !$0.names.isEmpty } }
}
