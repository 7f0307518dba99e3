import Admin
import Control
import Model
import Posix
import State

/// Checks new backends, and those with a new check, once. It contacts only those that the proxy would be allowed to.
struct BackendProbe {
    /// This allows for one lost SYN.
    private static let timeout = Nanoseconds.milliseconds(1200)
    private static let lookupTimeout = Nanoseconds.milliseconds(400)
    private static let maxNames = 16
    private static let maxBackends = 128
    private static let maxBackendsPerUpstream = 32

    let node: NodeConfiguration
    let dataPlane: DataPlaneState
    let difference: ConfigurationDifference

    func run(_ plans: [ProbePlan.Backends]) -> [ProbeResult] {
        if plans.isEmpty { return [] }
        var results: [ProbeResult] = []
        var configuration = difference.configurations.new
        configuration.upstreams = upstreams(of: Array(plans.prefix(Self.maxBackends))) { results.append($0) }
        configuration = withoutRefusedBackends(configuration) { refused in
            let (backend, upstream): (String, String) = ("\(refused.key.address)", refused.key.upstream)
            let outside: ProbeResult = ProbeResult(backend, of: upstream, failure: "it is outside the grant")
            results.append(refused.reason == .outsideGrant ? outside : .loop(backend, of: upstream))
        }
        let (secrets, keyring) = (difference.states.old.secrets, dataPlane.keyring)
        var resolver = SecretResolver { secrets.value(of: $0, keyring) }
        configuration.resolveSecrets(with: &resolver)
        let tls = UpstreamTLSController()
        tls.adopt(configuration)
        let targets = configuration.probeTargets(
            tls.tlsContexts, socketPolicy: node.socketPolicy, programs: node.checkPrograms)
        for (target, result) in zip(targets, (try? HealthProbeBatch.run(targets, timeout: Self.timeout)) ?? []) {
            guard let isSuccess = result.isSuccess else { continue }
            results.append(
                ProbeResult(
                    "\(target.backend.address)", of: target.backend.upstream, failure: isSuccess ? nil : "\(result)"))
        }
        return results
    }

    /// Returns the upstreams with the addresses to try.
    private func upstreams(of plans: [ProbePlan.Backends], onFailure: (ProbeResult) -> Void) -> [Upstream] {
        let resolved = lookUp(plans.flatMap(\.upstream.names))
        let share = min(Self.maxBackends / plans.count, Self.maxBackendsPerUpstream)
        return plans.map { plan in
            var upstream = plan.upstream
            if plan.includesDiscovered { upstream.backends += discoveredBackends(of: upstream.name) }
            for name in upstream.names {
                guard case .host(let host) = name.name, let addresses = resolved[host] else { continue }
                if addresses.isEmpty {
                    onFailure(ProbeResult("\(name)", of: upstream.name, failure: "the name has no address"))
                }
                let preferred = addresses.contains(where: \.isIPv4) ? addresses.filter(\.isIPv4) : addresses
                upstream.backends += preferred.map {
                    Backend(address: SocketAddress(ip: $0, port: name.port), name: name.serverName)
                }
            }
            var seen: Set<BackendAddress> = []
            upstream.backends = Array(upstream.backends.filter { seen.insert($0.address).inserted }.prefix(share))
            return upstream
        }
    }

    private func discoveredBackends(of name: String) -> [Backend] {
        let served = dataPlane.configuration?.upstreams.first { $0.name == name }?.backends ?? []
        let configured = difference.configurations.old.upstreams.first { $0.name == name }?.backends ?? []
        return served.filter { !configured.contains($0) }
    }

    /// A name whose lookup takes too long has no entry.
    private func lookUp(_ names: [BackendDNSName]) -> [String: [IPAddress]] {
        var lookups: [String: Promise<[IPAddress]>] = [:]
        for case .host(let host) in names.map(\.name) where lookups[host] == nil && lookups.count < Self.maxNames {
            let addresses = Promise<[IPAddress]>()
            let thread = try? Posix.Thread(name: "probe") { [servers = node.nameServers] in
                addresses.fulfill(DNSConfigurationSources(servers: servers).lookUp(host).found)
            }
            thread?.detach()
            lookups[host] = addresses
        }
        let deadline = Instant.now() + Self.lookupTimeout
        return lookups.compactMapValues { $0.wait(for: deadline - Instant.now()) }
    }

    private func withoutRefusedBackends(_ configuration: GatewayConfiguration, onRefusal: (RefusedBackend) -> Void)
        -> GatewayConfiguration
    {
        let permitted = configuration.merged(with: [], excluding: node.controlPorts, onRefusal: onRefusal)
        let loops = BackendLoopFilter(node, machine: DataPlaneController.machineAddresses) {
            Set(difference.states.old.members.values.compactMap { SocketAddress($0.raft)?.ip })
        }
        return loops.apply(to: permitted, refusesRedirects: true, onRefusal: onRefusal)
    }
}
