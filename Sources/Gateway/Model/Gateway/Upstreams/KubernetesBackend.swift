/// A Kubernetes Service in an upstream's backend list. Each of its ready endpoints becomes a backend.
package struct KubernetesBackend: Equatable, Sendable {
    package var service: KubernetesServicePort
    package var weight: Int
    package var isBackup: Bool

    package init(service: KubernetesServicePort, weight: Int = 1, isBackup: Bool = false) {
        self.service = service
        self.weight = weight
        self.isBackup = isBackup
    }
}

/// A port of a Kubernetes Service, written as `namespace/service:port`.
package struct KubernetesServicePort: Hashable, Sendable, CustomStringConvertible {
    package enum Port: Hashable, Sendable {
        case name(String)
        /// The Service's own `port`, not the `targetPort` of its pods.
        case number(UInt16)
        /// The port of a Service that has only one.
        case only
    }

    package let namespace: String
    package let name: String
    package let port: Port

    package init?(_ text: String) {
        let parts = text.split(separator: ":", omittingEmptySubsequences: false)
        let names = parts[0].split(separator: "/", omittingEmptySubsequences: false)
        guard parts.count <= 2, names.count == 2, (names + parts.dropFirst()).allSatisfy(Self.isLabel) else {
            return nil
        }
        (namespace, name) = (String(names[0]), String(names[1]))
        if parts.count == 1 {
            port = .only
        } else if parts[1].allSatisfy(\.isNumber) {
            guard let number = UInt16(parts[1]), number > 0 else { return nil }
            port = .number(number)
        } else {
            port = .name(String(parts[1]))
        }
    }

    /// Whether the text is a lowercase DNS label, as Kubernetes requires of namespaces, Services and their ports.
    package static func isLabel(_ text: Substring) -> Bool {
        1...63 ~= text.utf8.count && text.first != "-" && text.last != "-"
            && text.utf8.allSatisfy { 0x61...0x7a ~= $0 || 0x30...0x39 ~= $0 || $0 == UInt8(ascii: "-") }
    }

    /// The default name for TLS and for the `Host` of health checks, which is the Service's name within its cluster.
    package var serverName: String { "\(name).\(namespace).svc" }

    package var diagnosticCommand: String { "kubectl describe service -n \(namespace) \(name)" }

    package var description: String {
        switch port {
        case .name(let port): "\(namespace)/\(name):\(port)"
        case .number(let port): "\(namespace)/\(name):\(port)"
        case .only: "\(namespace)/\(name)"
        }
    }
}
