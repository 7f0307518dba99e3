import Gateway
import Posix
import TLS

/// Manages the TLS client contexts for backends, and reloads them when the configuration or a file changes. Confined to
/// the control thread.
final class UpstreamTLSController {
    private typealias Files = CertificateFileCache<TLSClientSettings, TLSClientContext>

    private var files = Files(paths: { $0.paths }, read: { settings throws(TLSError) in try TLSClientContext(settings) })

    /// The TLS contexts for backends with DNS names. Each is derived from its upstream's context (`of`) by setting the
    /// server name.
    private var named: [TLSClientSettings: (of: TLSClientContext, client: TLSClientContext)] = [:]
    private var names: [TLSClientSettings: Set<String>] = [:]

    func adopt(_ gateway: GatewayConfiguration) {
        files.adopt(Set(gateway.upstreams.compactMap(\.tls)))
        names = [:]
        for upstream in gateway.upstreams {
            guard let settings = upstream.tls, settings.serverName == nil else { continue }
            names[settings, default: []].formUnion(upstream.names.map(\.serverName))
        }
    }

    /// Reloads the TLS files that have changed. Returns whether any had changed.
    func refresh() -> Bool { files.refresh() }

    func reload() { files.reload() }

    /// The current TLS context, or the load error, for each of the configured TLS settings.
    var securities: BackendSecurityTable {
        var securities: [TLSClientSettings: BackendSecurity] = [:]
        var named: [TLSClientSettings: (of: TLSClientContext, client: TLSClientContext)] = [:]
        for (settings, entry) in files.entries {
            let security = Self.security(entry)
            securities[settings] = security
            for name in names[settings] ?? [] {
                let own = settings.naming(name)
                if files.entries[own] != nil { continue }
                securities[own] = security
                guard let client = security.client else { continue }
                // Reuse the derived context if possible, because idle backend connections are valid only while it stays
                // the same.
                let known = self.named[own].flatMap { $0.of == client ? $0.client : nil }
                let next = known ?? TLSClientContext(client, naming: name)
                named[own] = (client, next)
                securities[own] = .tls(next)
            }
        }
        self.named = named
        return BackendSecurityTable(securities)
    }

    private static func security(_ entry: Files.Entry) -> BackendSecurity {
        if let client = entry.made { return .tls(client) }
        return .unusable(
            entry.problem.map { "cannot use the TLS files, so its backends get no requests: \($0)" }
                ?? "its TLS files are not loaded yet")
    }

    /// The expiry times of the backends' CAs, and of the client certificates presented to backends.
    var ends: [CertificateExpiry] {
        Set(files.entries.values.flatMap { $0.made?.ends ?? [] }).sorted { $0.file < $1.file }
    }

    /// Returns the problems with TLS to backends: unusable files, and certificates that expire soon.
    func problems(at now: Int) -> [CertificateProblem] {
        let unusable = files.entries.compactMap { settings, entry in
            entry.problem.map { failure in
                CertificateProblem(
                    Self.owner,
                    settings.paths.isEmpty ? "the system's CA certificates" : settings.paths.joined(separator: ", "),
                    failure, entry.made == nil ? .outage : .warning,
                    effect: entry.made == nil
                        ? "backends that need them get no requests"
                        : "the previous ones stay in use until the node restarts",
                    isBridged: entry.made != nil)
            }
        }
        let ending = ends.compactMap {
            CertificateProblem(
                Self.owner, $0, at: now, effect: "connections to these backends fail once they have expired")
        }
        return unusable.sorted { $0.problem.what < $1.problem.what } + ending
    }

    private static let owner = "TLS to backends"
}
