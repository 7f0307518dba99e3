import HTTP
import Model
import Posix
import State
import TLS

/// The things that are new in a configuration, and that each node therefore tries.
package struct ProbePlan: Equatable, Sendable {
    package struct Backends: Equatable, Sendable {
        /// Has only the backends and DNS names to try, and always a check.
        package var upstream: Upstream
        /// Whether to try the backends that the node has discovered too, because they are reached in a new way.
        package var includesDiscovered: Bool
    }

    package struct ReplacedRoot: Equatable, Sendable {
        package var root: String
        package var index: [String]
    }

    /// These decide which endpoints and TLS files are new, so plans are equal only if they are.
    private let formerListeners: [Listener]
    package let addresses: [IPAddress]
    package let hasNewEndpoints: Bool
    package let hasNewTLSFiles: Bool
    package let fileRoots: [String: Set<String>]
    /// The former root and the index files of each new root that replaces one.
    package private(set) var replacedRoots: [String: ReplacedRoot] = [:]
    package let backends: [Backends]

    package init(_ difference: ConfigurationDifference) {
        let configurations = difference.configurations
        let (old, new) = (configurations.old, configurations.new)
        formerListeners = old.listeners
        addresses = new.virtualAddresses.filter { address in
            !old.virtualAddresses.contains(address) || old.addressNetworks[address] != new.addressNetworks[address]
        }
        hasNewEndpoints = new.listeners.contains { listener in
            !old.listeners.contains {
                $0.name == listener.name && $0.ports == listener.ports && $0.addresses == listener.addresses
                    && $0.servesIPv6 == listener.servesIPv6
            }
        }
        hasNewTLSFiles = !configurations.map { $0.listeners.flatMap(\.tlsPaths) }.added.isEmpty
        let knownRoots = old.fileRoots
        fileRoots = new.fileRoots.filter { root, fallbacks in knownRoots[root]?.isSuperset(of: fallbacks) != true }
        var replaced: [String: Upstream] = [:]
        for (_, names) in difference.upstreamSwitches {
            for name in names.added { replaced[name] = names.old.first.flatMap { difference.upstreams.old[$0] } }
        }
        let changed: [Backends] = difference.changedUpstreams.compactMap { upstream in
            Self.backends(
                of: upstream, replacing: difference.upstreams.old[upstream.name] ?? replaced[upstream.name], new)
        }
        backends =
            changed
            + difference.activatedUpstreams.map { upstream in
                var probed: Upstream = upstream
                probed.health = upstream.health ?? .standard
                return Backends(upstream: probed, includesDiscovered: true)
            }
        for change in difference.routes where change.wasNamed {
            guard let former = change.old?.files, let files = change.new?.files, former.root != files.root else {
                continue
            }
            replacedRoots[files.root] = ReplacedRoot(root: former.root, index: files.index)
        }
    }

    package var isEmpty: Bool {
        addresses.isEmpty && !hasNewEndpoints && !hasNewTLSFiles && fileRoots.isEmpty && backends.isEmpty
    }

    private static func backends(of upstream: Upstream, replacing old: Upstream?, _ configuration: GatewayConfiguration)
        -> Backends?
    {
        // Backends without a check get a connection only if they take over traffic.
        guard let old else {
            let hasTargets = upstream.health != nil && !(upstream.backends.isEmpty && upstream.names.isEmpty)
            return hasTargets ? Backends(upstream: upstream, includesDiscovered: false) : nil
        }
        let versions = Versions(old, upstream)
        var probed = upstream
        probed.health = upstream.health ?? .standard
        let speaksHTTP = upstream.version != .fastcgi && !configuration.forwardedUpstreams.contains(upstream.name)
        if versions.changesProtocol, speaksHTTP, probed.health?.probe == .tcp, probed.health?.port == nil {
            // A connection alone would succeed with the wrong protocol, to which servers respond with 400 at best.
            probed.health?.probe = .http(HealthCheck.HTTPProbe(method: .head, statuses: [100...399, 401...599]))
        }
        if versions.changesCheck || old.name != upstream.name {
            return Backends(upstream: probed, includesDiscovered: versions.keepsDiscoveredBackends)
        }
        let added = Set(versions.map { $0.backends.map(\.address) }.added)
        probed.backends.removeAll { !added.contains($0.address) }
        probed.names.removeAll { old.discoveredEntries.contains($0.description) }
        return probed.backends.isEmpty && probed.names.isEmpty
            ? nil : Backends(upstream: probed, includesDiscovered: false)
    }
}

extension Versions<Upstream> {
    fileprivate var changesProtocol: Bool {
        differ(in: { $0.tls == nil }) || differ(in: \.sendsPlaintextToTLSPort) || differ(in: \.version)
            || differ(in: \.proxyProtocol)
    }

    /// Whether the verdicts in force say nothing about the new version.
    var changesCheck: Bool {
        if changesProtocol || differ(in: \.tls) { return true }
        return new.health != nil
            && (differ(in: \.health?.probe) || differ(in: \.health?.port) || differ(in: \.health?.security))
    }

    var keepsDiscoveredBackends: Bool {
        old.discoveredEntries.isEmpty || !Set(old.discoveredEntries).isDisjoint(with: new.discoveredEntries)
    }
}

extension Listener {
    package var tlsPaths: [String] {
        guard let settings = tls?.settings else { return [] }
        let files: [String] = settings.certificates.flatMap { [$0.certificate, $0.key] }
        return files + [settings.certificateDirectory].compactMap(\.self) + (settings.clientCertificates?.paths ?? [])
    }
}

extension Upstream {
    fileprivate var sendsPlaintextToTLSPort: Bool {
        let ports = backends.compactMap(\.address.socketAddress?.port) + names.map(\.port)
        return tls == nil && ports.contains { [443, 8443, 9443].contains($0) }
    }
}
