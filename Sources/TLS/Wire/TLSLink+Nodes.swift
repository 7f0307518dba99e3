import COpenSSL

/// Connections on which both ends show a certificate of the cluster.
extension TLSLink {
    /// Nil when memory is short.
    init?(_ role: TLSSession.Role, of context: TLSContext, on wire: TLSWire) {
        guard let ssl = gw_wire_connection(context.raw, wire.bio) else { return nil }
        switch role {
        case .client: SSL_set_connect_state(ssl)
        case .server: SSL_set_accept_state(ssl)
        }
        self.init(owning: ssl)
    }

    /// The URIs in the certificate of the other end, once that is known.
    var peerURIs: [String] { SSL_get1_peer_certificate(ssl).map { Certificate(owning: $0).uris } ?? [] }

    /// Why the last call failed, whoever dialled. What OpenSSL noted is forgotten by this.
    var failure: TLSFailure {
        let verdict = SSL_get_verify_result(ssl)
        if verdict != Int(X509_V_OK) {
            _ = TLSFailure.noted("")
            return TLSFailure("its certificate is refused: \(String(cString: X509_verify_cert_error_string(verdict)))")
        }
        switch TLSFailure.notedReason {
        case SSL_R_WRONG_VERSION_NUMBER, SSL_R_HTTP_REQUEST, SSL_R_PACKET_LENGTH_TOO_LONG,
            SSL_R_RECORD_LENGTH_MISMATCH, SSL_R_UNEXPECTED_MESSAGE:
            ERR_clear_error()
            return .noTLS
        case let reason? where reason > SSL_AD_REASON_OFFSET:
            ERR_clear_error()
            return TLSFailure("\(ServerFault.alert(UInt8(clamping: reason - SSL_AD_REASON_OFFSET)))")
        case _: return .noted("TLS")
        }
    }
}
