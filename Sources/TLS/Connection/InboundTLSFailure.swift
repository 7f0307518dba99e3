import COpenSSL

/// The reason why a client's TLS handshake with this node failed.
public enum InboundTLSFailure: Int, CaseIterable, Sendable {
    case plainHTTP
    /// The client sent data that is not TLS or violates the protocol.
    case malformed
    case protocolVersion
    case noSharedCipher
    case noSharedProtocol
    case unknownServerName
    case clientCertificate
    /// The client sent a fatal alert, usually because it does not trust the certificate.
    case alert
    /// The client closed the connection during the handshake.
    case aborted
    case timeout

    /// The value that represents the failure in metric labels and logs.
    public var name: String {
        switch self {
        case .plainHTTP: "plain_http"
        case .malformed: "malformed"
        case .protocolVersion: "protocol_version"
        case .noSharedCipher: "no_shared_cipher"
        case .noSharedProtocol: "no_shared_protocol"
        case .unknownServerName: "unknown_server_name"
        case .clientCertificate: "client_certificate"
        case .alert: "alert"
        case .aborted: "aborted"
        case .timeout: "timeout"
        }
    }

    /// Classifies the newest entry in this thread's OpenSSL error queue.
    static func fromErrorQueue(verifyResult: Int) -> InboundTLSFailure {
        switch TLSError.lastSSLReason {
        case SSL_R_HTTP_REQUEST: return .plainHTTP
        case SSL_R_UNSUPPORTED_PROTOCOL, SSL_R_VERSION_TOO_LOW, SSL_R_UNKNOWN_PROTOCOL, SSL_R_WRONG_VERSION_NUMBER,
            SSL_R_INAPPROPRIATE_FALLBACK, SSL_R_NO_PROTOCOLS_AVAILABLE, SSL_R_WRONG_SSL_VERSION:
            return .protocolVersion
        case SSL_R_NO_SHARED_CIPHER, SSL_R_NO_SHARED_GROUPS, SSL_R_NO_SUITABLE_SIGNATURE_ALGORITHM,
            SSL_R_NO_SUITABLE_KEY_SHARE, SSL_R_NO_SHARED_SIGNATURE_ALGORITHMS:
            return .noSharedCipher
        case SSL_R_NO_APPLICATION_PROTOCOL: return .noSharedProtocol
        case SSL_R_CALLBACK_FAILED, SSL_R_CLIENTHELLO_TLSEXT: return .unknownServerName
        case SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE, SSL_R_CERTIFICATE_VERIFY_FAILED: return .clientCertificate
        case let reason? where reason > SSL_AD_REASON_OFFSET: return .alert
        case _: return verifyResult == Int(X509_V_OK) ? .malformed : .clientCertificate
        }
    }
}
