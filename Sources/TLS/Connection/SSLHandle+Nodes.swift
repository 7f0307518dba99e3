import COpenSSL

/// Mutual TLS connections, on which both sides present a certificate from the cluster's CA.
extension SSLHandle {
    /// Creates one side of a mutual TLS connection within the cluster. Returns nil if OpenSSL runs out of memory.
    init?(_ role: InMemoryTLSConnection.Role, of context: ClusterTLSContext, on bio: SharedBIO) {
        guard let ssl = gw_ssl_new(context.raw, bio.raw) else { return nil }
        switch role {
        case .client: SSL_set_connect_state(ssl)
        case .server: SSL_set_accept_state(ssl)
        }
        self.init(owning: ssl)
    }

    /// The subjectAltName URIs of the peer's certificate. Empty until the certificate has been received.
    var peerURIs: [String] { SSL_get1_peer_certificate(ssl).map { Certificate(owning: $0).uris } ?? [] }

    var peerKey: PublicKey? { SSL_get1_peer_certificate(ssl).map { Certificate(owning: $0).publicKey } }

    /// The reason why the last call failed, in either role. Reading this property clears OpenSSL's error queue.
    var lastError: TLSError {
        let verifyResult = SSL_get_verify_result(ssl)
        if verifyResult != Int(X509_V_OK) {
            _ = TLSError.fromErrorQueue("")
            return TLSError(
                "its certificate is refused: \(String(cString: X509_verify_cert_error_string(verifyResult)))")
        }
        switch TLSError.lastSSLReason {
        case SSL_R_WRONG_VERSION_NUMBER, SSL_R_HTTP_REQUEST, SSL_R_PACKET_LENGTH_TOO_LONG,
            SSL_R_RECORD_LENGTH_MISMATCH, SSL_R_UNEXPECTED_MESSAGE:
            ERR_clear_error()
            return .notTLS
        case let reason? where reason > SSL_AD_REASON_OFFSET:
            ERR_clear_error()
            return TLSError("\(OutboundTLSFailure.alert(UInt8(clamping: reason - SSL_AD_REASON_OFFSET)))")
        case _: return .fromErrorQueue("TLS")
        }
    }
}
