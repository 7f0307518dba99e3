/// The identity in a certificate issued by the cluster's CA: either a node or an operator.
public enum ClusterCertificateSubject: Equatable, Sendable, CustomStringConvertible {
    case node(CertificateNodeName)
    /// An operator, whose name may contain only letters, digits and `-_.`.
    case operatorNamed(String, cluster: String)

    /// The identity as a subjectAltName URI. Nodes require a node URI from their peers, so an operator's certificate
    /// cannot act as a node.
    public var uri: String {
        switch self {
        case .node(let node): node.uri
        case .operatorNamed(let name, let cluster): "gwnode://\(cluster)/operator/\(name)"
        }
    }

    public init?(uri: String) {
        let scheme = "gwnode://"
        guard uri.hasPrefix(scheme) else { return nil }
        let parts = uri.dropFirst(scheme.count).split(separator: "/", omittingEmptySubsequences: false).map(String.init)
        guard parts.count == 3, !parts[0].isEmpty, !parts[2].isEmpty else { return nil }
        switch parts[1] {
        case "node":
            guard let number = UInt64(parts[2]) else { return nil }
            self = .node(CertificateNodeName(cluster: parts[0], node: number))
        case "operator": self = .operatorNamed(parts[2], cluster: parts[0])
        case _: return nil
        }
    }

    public var cluster: String {
        switch self {
        case .node(let node): node.cluster
        case .operatorNamed(_, let cluster): cluster
        }
    }

    public var description: String {
        switch self {
        case .node(let node): "node \(node.node)"
        case .operatorNamed(let name, _): "operator \(name)"
        }
    }
}

extension InMemoryTLSConnection {
    /// Returns the peer's identity in `cluster`, or nil if its certificate has no URI for that cluster.
    public func peer(in cluster: String) -> ClusterCertificateSubject? {
        peerURIs.compactMap(ClusterCertificateSubject.init).first { $0.cluster == cluster }
    }
}
