/// The paths of the PEM files with a node's certificate, its key and the CAs that it trusts.
public struct NodeCertificateFiles: Hashable, Sendable {
    /// The path of the file with one or more CA certificates. Nodes whose certificates these CAs issued are accepted as
    /// peers.
    public var authority: String
    /// The path of the file with this node's certificate, followed by any intermediates.
    public var certificate: String
    /// The path of the node's private key, which must not have a passphrase.
    public var key: String

    public init(authority: String, certificate: String, key: String) {
        self.authority = authority
        self.certificate = certificate
        self.key = key
    }
}
