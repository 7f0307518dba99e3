import Model
import Posix

extension Upstream {
    fileprivate func key(of name: BackendDNSName) -> BackendDNSNameKey {
        BackendDNSNameKey(upstream: self.name, name: name.description)
    }
}

extension GatewayConfiguration {
    package var hasDNSNames: Bool { upstreams.contains { !$0.names.isEmpty } }
}

extension ResolvedBackends {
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
                if names[name.name]?.isEmpty ?? true { names[name.name] = endpoints }
            }
        }
        return names
    }

    /// Returns the DNS names in `configuration` that resolve to at least one of `backends`.
    package func names(of configuration: GatewayConfiguration, among backends: Set<BackendKey>) -> Set<DNSName> {
        Set(
            configuration.upstreams.flatMap { upstream in
                upstream.names.filter { name in
                    let key = upstream.key(of: name)
                    return entries[key]?.contains { backends.contains($0.backend(of: key)) } ?? false
                }.map(\.name)
            })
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
