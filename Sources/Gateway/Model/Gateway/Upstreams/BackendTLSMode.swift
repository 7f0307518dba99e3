import TLS

/// How connections to the backends of an upstream are secured.
package enum BackendTLSMode: Hashable, Sendable {
    case plain
    case tls(TLSClientContext)
    /// This node cannot load the upstream's TLS files, for the given reason. The backends get no requests; there is no
    /// fallback to plaintext.
    case unusable(String)

    package var client: TLSClientContext? {
        switch self {
        case .tls(let client): client
        case .plain, .unusable: nil
        }
    }

    package var isUsable: Bool {
        switch self {
        case .plain, .tls: true
        case .unusable: false
        }
    }
}

/// The TLS client contexts for connections to backends, built from this node's certificate files. Upstreams with equal
/// TLS settings share one context.
package struct UpstreamTLSClientTable: Sendable {
    private let bySettings: [TLSClientSettings: BackendTLSMode]

    package init(_ bySettings: [TLSClientSettings: BackendTLSMode]) { self.bySettings = bySettings }

    package static let none = UpstreamTLSClientTable([:])

    /// Returns how connections to one of the upstream's backends are secured: with TLS or in plaintext. The result is
    /// `unusable` if the TLS files are not loaded.
    ///
    /// - Parameter name: The backend's host name, if it has one, which is the default TLS server name.
    package func security(of upstream: Upstream, named name: String?) -> BackendTLSMode {
        security(for: upstream.tls, named: name)
    }

    package func security(for settings: TLSClientSettings?, named name: String?) -> BackendTLSMode {
        guard let settings = settings?.withDefaultServerName(name) else { return .plain }
        return bySettings[settings] ?? .unusable("its TLS files have not been loaded yet")
    }
}
