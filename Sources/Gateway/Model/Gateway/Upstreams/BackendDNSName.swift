import HTTP

/// A DNS name in an upstream's backend list. Each address that the name resolves to becomes a backend.
package struct BackendDNSName: Equatable, Sendable, CustomStringConvertible {
    package var name: DNSName
    /// The backends' port, or 0 for a service, whose SRV records supply the ports.
    package var port: UInt16
    /// The weight of each resolved address, or nil if SRV records supply the weights.
    package var weight: Int?
    package var isBackup: Bool

    package init(host: String, port: UInt16, weight: Int = 1, isBackup: Bool = false) {
        name = .host(host)
        self.port = port
        self.weight = weight
        self.isBackup = isBackup
    }

    package init(service: String, isBackup: Bool = false) {
        name = .service(service)
        port = 0
        self.isBackup = isBackup
    }

    /// The backend's DNS name as it is written in the gateway file.
    package var description: String {
        switch name {
        case .host(let host): "\(host):\(port)"
        case .service(let service): service
        }
    }

    /// The name to use for SNI and for the `Host` header of health checks. A service uses its own domain, because the
    /// names of its SRV targets come from the name server, which is not trusted.
    package var serverName: String {
        switch name {
        case .host(let host): String(withoutTrailingDot(host))
        case .service(let service): service.split(separator: ".").drop { $0.hasPrefix("_") }.joined(separator: ".")
        }
    }
}
