import Model
import Posix
import State

/// Tells which backends work now, and which would after a change, from their verdicts and from the probes.
final class BackendForecast {
    let findings: [String: [ProbeReport.Finding]]
    private let difference: ConfigurationDifference
    /// Many changes never ask for this.
    private lazy var usable: [String: [BackendKey]] = {
        let state = difference.states.old
        return Dictionary(grouping: state.backends.keys.filter(state.isUsable), by: \.upstream)
    }()

    private lazy var essential: Versions<Set<String>> = difference.configurations.map(\.essentialUpstreams)

    init(_ difference: ConfigurationDifference, _ findings: [ProbeReport.Finding]) {
        self.difference = difference
        self.findings = Dictionary(grouping: findings) { $0.result.upstream ?? "" }
    }

    func serving(_ upstream: String) -> [BackendAddress] { usable[upstream, default: []].map(\.address) }

    /// Whether clients depend on a working backend of the upstream, before the change and after it.
    func isEssential(_ upstream: String) -> Versions<Bool> { essential.map { $0.contains(upstream) } }

    func willServe(_ name: String) -> Bool {
        guard let upstream = difference.upstreams.new[name] else { return false }
        let versions = Versions(difference.upstreams.old[name] ?? Upstream(name: name, backends: []), upstream)
        let tried = findings[name] ?? []
        let added = versions.map(\.entries).added.filter { isEnabled($0, in: name) }
        if tried.contains(where: { !$0.passedOn.isEmpty && isEnabled($0.result.subject, in: name) }) { return true }
        if tried.isEmpty, !added.isEmpty { return true }
        if !tried.isEmpty, versions.changesCheck { return false }
        let configured = versions.map { Set($0.backends.map(\.address)) }
        let failed = Set(tried.filter(\.passedOn.isEmpty).map(\.result.subject))
        return serving(name).filter { !failed.contains($0.description) }.contains { address in
            configured.new.contains(address) || !configured.old.contains(address) && versions.keepsDiscoveredBackends
        }
    }

    private func isEnabled(_ entry: String, in upstream: String) -> Bool {
        guard let address = BackendAddress(entry) else { return true }
        return difference.states.new.mode(of: address, in: upstream) == .enabled
    }
}

extension GatewayConfiguration {
    var usedUpstreams: Set<String> { routedUpstreams.union(neededUpstreams).union(authProviders.flatMap(\.upstreams)) }

    /// The upstreams without whose backends clients fail. The others get no requests, or start a backend on demand.
    package var essentialUpstreams: Set<String> {
        let scalingToZero: [String] = upstreams.filter { $0.scaling?.minimum == 0 }.map(\.name)
        return usedUpstreams.subtracting(zeroWeightUpstreams).subtracting(scalingToZero)
    }
}

extension Upstream {
    /// The backends as the gateway file has them.
    var entries: [String] { backends.map(\.address.description) + discoveredEntries }
}

extension ClusterState {
    func mode(of address: BackendAddress, in upstream: String) -> BackendAdminMode {
        backends[BackendKey(upstream: upstream, address: address)]?.mode ?? .enabled
    }
}
