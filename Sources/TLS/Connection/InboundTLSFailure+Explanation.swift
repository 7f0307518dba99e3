import COpenSSL

extension InboundTLSFailure {
    /// Describes the failure for the log, where "it" means the client. The details come from OpenSSL's error queue, so
    /// call this before any other OpenSSL call on the thread.
    func explanation(of ssl: OpaquePointer) -> String {
        switch self {
        case .alert:
            let alert = (TLSError.lastSSLReason ?? SSL_AD_REASON_OFFSET) - SSL_AD_REASON_OFFSET
            return Self.explanation(ofAlert: UInt8(clamping: alert))
        case .clientCertificate:
            let verifyResult = SSL_get_verify_result(ssl)
            if verifyResult == Int(X509_V_OK) { return "it sent no certificate" }
            // The verification callback `gw_check_subject` sets this result when the subject of the client's
            // certificate is too long.
            if verifyResult == Int(X509_V_ERR_APPLICATION_VERIFICATION) {
                return "the subject of its certificate is longer than \(GW_MAX_SUBJECT_BYTES) bytes"
            }
            return "its certificate is refused: \(String(cString: X509_verify_cert_error_string(verifyResult)))"
        case .malformed:
            guard let reason = ERR_reason_error_string(ERR_peek_last_error()) else { return explanation }
            return "\(explanation): \(String(cString: reason))"
        case .plainHTTP, .protocolVersion, .noSharedCipher, .noSharedProtocol, .unknownServerName, .aborted, .timeout:
            return explanation
        }
    }

    /// A generic description of the failure, without details from OpenSSL.
    public var explanation: String {
        switch self {
        case .plainHTTP: "it sent plain HTTP"
        case .malformed: "it sent invalid TLS data"
        case .protocolVersion: "it supports no TLS version that the listener allows"
        case .noSharedCipher: "it supports no cipher or curve that the listener allows"
        case .noSharedProtocol: "it does not speak HTTP/1.1"
        case .unknownServerName: "it asked for a server name that no certificate has"
        case .clientCertificate: "its certificate is refused"
        case .alert: "it aborted the handshake"
        case .aborted: "it closed the connection during the handshake"
        case .timeout: "the handshake timed out"
        }
    }

    /// Describes a TLS alert from a client (RFC 8446, section 6.2) and its most likely cause.
    public static func explanation(ofAlert alert: UInt8) -> String {
        let name = "it sent a fatal alert: \(OutboundTLSFailure.name(ofAlert: alert))"
        switch Int32(alert) {
        case SSL_AD_UNKNOWN_CA:
            return "\(name); it does not know the CA, or intermediate certificates are missing in the "
                + "listener's certificate file"
        case SSL_AD_BAD_CERTIFICATE, SSL_AD_CERTIFICATE_UNKNOWN:
            return "\(name); it does not trust the listener's certificate, or expects another name"
        case _: return name
        }
    }
}
