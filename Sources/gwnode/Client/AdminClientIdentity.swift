import TLS

/// The client certificate and CA that a command uses for admin APIs that require TLS.
package struct AdminClientIdentity: Sendable {
    let context: ClusterTLSContext
    /// The cluster named in the client certificate. Nodes of other clusters are not trusted.
    let cluster: String

    package init(_ files: NodeCertificateFiles, allowsPipes: Bool) throws(TLSError) {
        let leaf = try PEMFile.certificates(files.certificate, allowsPipes: allowsPipes)[0]
        guard let member = leaf.uris.compactMap(ClusterCertificateSubject.init).first else {
            throw TLSError(
                "\(files.certificate): not a certificate of a gwnode cluster; create one with `gwnode certificates issue`"
            )
        }
        cluster = member.cluster
        context = try ClusterTLSContext(files, allowsPipes: allowsPipes)
    }
}
