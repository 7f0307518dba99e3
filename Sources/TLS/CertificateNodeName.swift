/// Identifies the node that a certificate was issued for. It is encoded as a subjectAltName URI (RFC 5280, section
/// 4.2.1.6).
package struct CertificateNodeName: Equatable, Sendable, CustomStringConvertible {
    package var cluster: String
    package var node: UInt64

    package init(cluster: String, node: UInt64) {
        self.cluster = cluster
        self.node = node
    }

    package var uri: String { "gwnode://\(cluster)/node/\(node)" }
    package var description: String { "node \(node) of cluster '\(cluster)'" }
}
