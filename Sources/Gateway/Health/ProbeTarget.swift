import Posix
import TLS

/// A backend and how it is checked.
package struct ProbeTarget: Hashable, Sendable {
    package var backend: BackendKey
    package var check: HealthCheck
    /// The backend wants every connection to begin with a PROXY header.
    package var introduces: ProxyHeaderVersion?
    package var security: BackendSecurity
    package var version: BackendVersion

    package init(
        backend: BackendKey, check: HealthCheck, introduces: ProxyHeaderVersion? = nil,
        security: BackendSecurity = .plain, version: BackendVersion = .http1
    ) {
        self.backend = backend
        self.check = check
        self.introduces = introduces
        self.security = security
        self.version = version
    }

    /// The same for all upstreams that check this address in this way: they share its probes.
    var shared: ProbeTarget {
        var target = self
        target.backend.upstream = ""
        return target
    }
}

extension GatewayConfiguration {
    /// Every backend that is checked.
    package func probeTargets(_ securities: BackendSecurities = .none) -> [ProbeTarget] {
        upstreams.flatMap { upstream -> [ProbeTarget] in
            guard let check = upstream.health else { return [] }
            return upstream.backends.map { backend in
                ProbeTarget(
                    backend: BackendKey(upstream: upstream.name, address: backend.address),
                    check: check.asking(for: upstream.tls?.serverName ?? backend.name),
                    introduces: upstream.proxyProtocol,
                    security: securities.security(of: upstream, named: backend.name), version: upstream.version)
            }
        }
    }
}

extension HealthCheck {
    /// The same, asking for `name` if it has none of its own.
    fileprivate func asking(for name: String?) -> HealthCheck {
        var check = self
        switch probe {
        case .tcp: break
        case .http(var probe):
            probe.host = probe.host ?? name
            check.probe = .http(probe)
        case .grpc(var probe):
            probe.host = name
            check.probe = .grpc(probe)
        }
        return check
    }
}
