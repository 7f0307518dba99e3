/// A name among the backends of an upstream: each address that it stands for is one.
package struct BackendName: Equatable, Sendable, CustomStringConvertible {
    package var name: DNSName
    /// 0 for a service: its records say the ports.
    package var port: UInt16
    /// Of each address; nil: the records say the weights.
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

    /// As the file has it.
    package var description: String {
        switch name {
        case .host(let host): "\(host):\(port)"
        case .service(let service): service
        }
    }

    /// The name for SNI and for the Host of health checks. For a service this is its domain, as the names of its targets come
    /// from the name server, which may lie.
    package var serverName: String {
        switch name {
        case .host(let host): host
        case .service(let service): service.split(separator: ".").drop { $0.hasPrefix("_") }.joined(separator: ".")
        }
    }
}
