/// Identifies the node that a certificate was issued for. It is encoded as a subjectAltName URI (RFC 5280, section
/// 4.2.1.6).
public struct CertificateNodeName: Equatable, Sendable, CustomStringConvertible {
    public var cluster: String
    public var node: UInt64

    public init(cluster: String, node: UInt64) {
        self.cluster = cluster
        self.node = node
    }

    public var uri: String { "gwnode://\(cluster)/node/\(node)" }
    public var description: String { "node \(node) of cluster '\(cluster)'" }
}
