import COpenSSL

/// The OpenSSL context for mutual TLS between nodes: TLS 1.3 only, with a certificate from the cluster's CA on both
/// sides.
public final class ClusterTLSContext: @unchecked Sendable {
    let raw: OpaquePointer

    /// Creates the context. `chain` must start with the node's own certificate.
    public init(chain: [Certificate], key: PrivateKey, authorities: [Certificate]) throws(TLSError) {
        guard let raw = SSL_CTX_new(TLS_method()) else { throw .fromErrorQueue("cannot set up TLS") }
        self.raw = raw
        gw_disable_resumption(raw)
        SSL_CTX_set_verify(raw, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, nil)
        guard gw_set_minimum_version(raw, TLS1_3_VERSION) == 1 else { throw .fromErrorQueue("cannot use TLS 1.3") }
        try CertifiedKey(chain: chain, key: key).install(in: raw)
        for authority in authorities where gw_add_trust_anchor(raw, authority.raw) != 1 {
            throw .fromErrorQueue("cannot use the CA certificate")
        }
    }

    /// Creates a context for a server that does not ask its clients for a certificate.
    init(serving credentials: CertifiedKey) throws(TLSError) {
        guard let raw = SSL_CTX_new(TLS_server_method()) else { throw .fromErrorQueue("cannot set up TLS") }
        self.raw = raw
        gw_disable_resumption(raw)
        guard gw_set_minimum_version(raw, TLS1_3_VERSION) == 1 else { throw .fromErrorQueue("cannot use TLS 1.3") }
        try credentials.install(in: raw)
    }

    public convenience init(_ files: NodeCertificateFiles, allowsPipes: Bool = false) throws(TLSError) {
        let authorities = try PEMFile.certificates(files.authority, allowsPipes: allowsPipes)
        let chain = try PEMFile.certificates(files.certificate, allowsPipes: allowsPipes)
        let key = try PEMFile.key(files.key, allowsPipes: allowsPipes)
        do throws(TLSError) { try self.init(chain: chain, key: key, authorities: authorities) } catch {
            throw TLSError("\(files.certificate), \(files.key): \(error)")
        }
    }

    deinit { SSL_CTX_free(raw) }
}
