import Model
import Posix
import TLS

/// Manages the TLS client contexts for backends, and reloads them when the configuration or a file changes. Confined to
/// the control thread.
final class UpstreamTLSController {
    private typealias Files = CertificateFileCache<TLSClientSettings, TLSClientContext>

    private var files = Files(
        paths: { $0.paths }, read: { settings throws(TLSError) in try TLSClientContext(settings) },
        regression: { new, previous in
            previous.fileWithoutClientUsage == nil && new.fileWithoutClientUsage != nil
                ? "the new certificate lacks the usage clientAuth, so backends would refuse it" : nil
        })

    /// The TLS contexts for backends with server names. Each is derived from its upstream's context (`of`) by setting the
    /// server name.
    private var clientsByServerName: [TLSClientSettings: (of: TLSClientContext, client: TLSClientContext)] = [:]
    private var serverNames: [TLSClientSettings: Set<String>] = [:]

    func adopt(_ gateway: GatewayConfiguration) {
        files.setSources(Set(gateway.upstreams.flatMap(\.tlsSettings).map(\.settings)))
        serverNames = [:]
        for upstream in gateway.upstreams {
            for (_, settings) in upstream.tlsSettings where settings.serverName == nil {
                serverNames[settings, default: []].formUnion(
                    upstream.names.map(\.serverName) + upstream.kubernetes.map(\.service.serverName)
                        + upstream.backends.compactMap(\.serverName))
            }
        }
    }

    /// Reloads the TLS files that have changed. Returns whether any had changed.
    func refresh() -> Bool { files.refresh() }

    func reload(acceptsRegressions: Bool) { files.reload(acceptsRegressions: acceptsRegressions) }

    /// The current TLS client context, or the load error, for each TLS setting that the upstreams use. Reading this
    /// also updates the cache of contexts per server name.
    var tlsContexts: UpstreamTLSClientTable {
        var tlsContexts: [TLSClientSettings: BackendTLSMode] = [:]
        var clientsByServerName: [TLSClientSettings: (of: TLSClientContext, client: TLSClientContext)] = [:]
        for (settings, entry) in files.entries {
            let security = Self.security(entry)
            tlsContexts[settings] = security
            for name in serverNames[settings] ?? [] {
                let namedSettings = settings.withDefaultServerName(name)
                if files.entries[namedSettings] != nil { continue }
                tlsContexts[namedSettings] = security
                guard let client = security.client else { continue }
                // Reuse the cached TLS context for this server name if possible, because pooled backend connections are
                // valid only while their context stays the same.
                let cached = self.clientsByServerName[namedSettings].flatMap { $0.of == client ? $0.client : nil }
                let next = cached ?? TLSClientContext(client, serverName: name)
                clientsByServerName[namedSettings] = (client, next)
                tlsContexts[namedSettings] = .tls(next)
            }
        }
        self.clientsByServerName = clientsByServerName
        return UpstreamTLSClientTable(tlsContexts)
    }

    private static func security(_ entry: Files.Entry) -> BackendTLSMode {
        if let client = entry.value { return .tls(client) }
        return .unusable(
            entry.problem.map { "cannot use the TLS files, so its backends get no requests: \($0)" }
                ?? "its TLS files are not loaded yet")
    }

    /// The expiry times of the backends' CAs, and of the client certificates presented to backends.
    var expiries: [CertificateExpiry] {
        Set(files.entries.values.flatMap { $0.value?.expiries ?? [] }).sorted { $0.file < $1.file }
    }

    /// Returns the problems with TLS to backends: unusable files, and certificates that expire soon.
    func problems(at now: Int) -> [CertificateProblem] {
        let unusable = files.entries.compactMap { settings, entry in
            entry.problem.map { error in
                CertificateProblem(
                    Self.owner,
                    settings.paths.isEmpty ? "the system's CA certificates" : settings.paths.joined(separator: ", "),
                    error, entry.value == nil ? .outage : .warning,
                    effect: entry.value == nil
                        ? "backends that need them get no requests"
                        : "the previous ones stay in use until the node restarts",
                    usesPreviousFiles: entry.value != nil)
            }
        }
        let expiring = expiries.compactMap {
            CertificateProblem(
                Self.owner, $0, at: now, effect: "connections to these backends fail once they have expired")
        }
        let truncated: [CertificateProblem] = files.truncatedFiles.map(CertificateProblem.init(truncatedFile:))
        let unsuitable: [CertificateProblem] = Set(files.entries.values.compactMap { $0.value?.fileWithoutClientUsage })
            .sorted().map { CertificateProblem(Self.owner, fileWithoutClientUsage: $0) }
        return unusable.sorted { $0.problem.summary < $1.problem.summary } + truncated + unsuitable + expiring
    }

    private static let owner = "TLS to backends"
}
