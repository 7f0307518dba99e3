import Admin
import Configuration
import Model
import Posix
import Proxy
import State

/// Tries on this machine what is new in a configuration. It changes nothing.
struct LocalProber: Sendable {
    private static let maxFileRoots = 256
    private static let maxListedPorts = 32

    let node: NodeConfiguration
    let dataPlane: DataPlaneState
    let files: FileStore

    func run(_ difference: ConfigurationDifference) -> [ProbeResult] {
        let (plan, configurations) = (ProbePlan(difference), difference.configurations)
        // The neighbours have time to answer while everything else is tried.
        let addresses = AddressProbe(plan.addresses, configurations, node)
        var results = BackendProbe(node: node, dataPlane: dataPlane, difference: difference).run(plan.backends)
        if plan.hasNewEndpoints { results += probePorts(configurations) }
        if plan.hasNewEndpoints || !plan.addresses.isEmpty { results += probeNodeFile(configurations) }
        if plan.hasNewTLSFiles { results.append(probeTLSFiles(configurations)) }
        for (root, fallbacks) in plan.fileRoots.sorted(by: { $0.key < $1.key }).prefix(Self.maxFileRoots) {
            var failure: String? = problem(withRoot: root, fallbacks.sorted())
            if failure == nil, let former = plan.replacedRoots[root], !has(former.index, in: root),
                has(former.index, in: former.root)
            {
                failure = "unlike \(former.root), it has no index file"
            }
            results.append(ProbeResult(ProbeResult.subject(ofDirectory: root), failure: failure))
        }
        return results + addresses.finish()
    }

    private func probePorts(_ configurations: Versions<GatewayConfiguration>) -> [ProbeResult] {
        let endpoints = configurations.map { ListenAddressSet(node: node, gateway: $0).endpoints.map(\.address) }
        let results = Dictionary(grouping: endpoints.added, by: \.port).sorted { $0.key < $1.key }.map {
            port, addresses in
            ProbeResult("port \(port)", failure: addresses.compactMap(Self.problem(binding:)).first)
        }
        let failures = results.filter { $0.failure != nil }
        return Array((failures.isEmpty ? results : failures).prefix(Self.maxListedPorts))
    }

    private static func problem(binding address: SocketAddress) -> String? {
        do throws(SystemError) { _ = try Socket.bound(to: address, options: [.reusePort, .freeBind]) } catch {
            return SystemError.message(for: error.code).lowercased()
        }
        return nil
    }

    private func probeNodeFile(_ configurations: Versions<GatewayConfiguration>) -> [ProbeResult] {
        let conflicts = configurations.map { node.conflicts(with: $0) }.added
        return conflicts.prefix(1).map { ProbeResult("the comparison with the node file", failure: $0) }
    }

    private func probeTLSFiles(_ configurations: Versions<GatewayConfiguration>) -> ProbeResult {
        let listeners = GatewayConfiguration(listeners: configurations.new.listeners, routes: [], upstreams: [])
        let problems = listeners.certificateDiagnostics(replacing: configurations.old).problems
        return ProbeResult("reading the TLS files", failure: problems.first)
    }

    private func has(_ index: [String], in root: String) -> Bool {
        index.contains { name in problem(withRoot: root, [name]) == nil }
    }

    private func problem(withRoot root: String, _ fallbacks: [String]) -> String? {
        let found: FileRootProblem?
        do throws(SystemError) {
            found = try FileDeadline.run(on: root) { [files] () throws(SystemError) in
                files.problem(withRoot: root, fallbacks: fallbacks)
            }
        } catch { return "\(error)" }
        switch found {
        case .root(let error): return "\(error)"
        case .fallback(let name, let reason): return "\(name): \(reason)"
        case nil: return nil
        }
    }
}
