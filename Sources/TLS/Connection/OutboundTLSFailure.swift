import COpenSSL
import Glibc
import Posix

/// The reason why a TLS connection from this node to a server failed. The descriptions appear in the status, where "it"
/// means the server.
public enum OutboundTLSFailure: Equatable, Sendable, CustomStringConvertible {
    case notTLS
    /// The server closed the connection during the handshake.
    case closed
    case timedOut
    /// The server's certificate has expired. The time is in seconds since the Unix epoch and is shown as a UTC date.
    case expired(atSeconds: Int)
    case notYetValid(beforeSeconds: Int)
    /// The certificate does not cover the expected name. That name is nil if the server was addressed only by its IP
    /// address.
    case nameMismatch(expected: String?, found: [String])
    case selfSigned
    case unknownAuthority
    /// Any other certificate verification error, with its description.
    case certificate(String)
    case protocolVersion
    /// The server sent a fatal alert (RFC 8446, section 6.2).
    case alert(UInt8)
    /// Any other error, with OpenSSL's reason string.
    case other(String)

    public var description: String {
        switch self {
        case .notTLS: "it does not speak TLS"
        case .closed: "it closed the connection during the TLS handshake"
        case .timedOut: "the TLS handshake timed out"
        case .expired(let seconds): "its certificate expired on \(WallTime(secondsSince1970: seconds).day)"
        case .notYetValid(let seconds): "its certificate is not valid before \(WallTime(secondsSince1970: seconds).day)"
        case .nameMismatch(let expected?, let found):
            "its certificate is not for \(expected)\(Self.foundNamesSuffix(found))"
        case .nameMismatch(nil, let found):
            "its certificate is not for its address\(Self.foundNamesSuffix(found)); set tls.serverName to the name it has"
        case .selfSigned: "its certificate is self-signed, and not in tls.authority"
        case .unknownAuthority: "its certificate is from an unknown CA"
        case .certificate(let reason): "its certificate is refused: \(reason)"
        case .protocolVersion: "it supports no TLS version that is allowed"
        case .alert(let alert):
            Self.isCertificateAlert(alert)
                ? "it refuses this node's certificate: \(Self.name(ofAlert: alert))"
                : "it sent a fatal alert: \(Self.name(ofAlert: alert))"
        case .other(let reason): "TLS: \(reason)"
        }
    }

    private static func foundNamesSuffix(_ found: [String]) -> String {
        found.isEmpty ? "" : ", but for " + found.prefix(2).joined(separator: ", ") + (found.count > 2 ? ", …" : "")
    }

    private static func isCertificateAlert(_ alert: UInt8) -> Bool { 42...48 ~= alert || alert == 116 }

    static func name(ofAlert alert: UInt8) -> String {
        String(cString: SSL_alert_desc_string_long(Int32(alert)))
    }

    /// Classifies the last failure of a connection from its verification result and this thread's OpenSSL error queue.
    static func fromErrorQueue(of ssl: OpaquePointer) -> OutboundTLSFailure {
        let verifyResult = SSL_get_verify_result(ssl)
        if verifyResult != Int(X509_V_OK), SSL_get_verify_mode(ssl) != SSL_VERIFY_NONE {
            return verificationFailure(verifyResult, ssl)
        }
        switch TLSError.lastSSLReason {
        case SSL_R_WRONG_VERSION_NUMBER, SSL_R_HTTP_REQUEST, SSL_R_PACKET_LENGTH_TOO_LONG,
            SSL_R_RECORD_LENGTH_MISMATCH, SSL_R_UNEXPECTED_MESSAGE, SSL_R_BAD_RECORD_TYPE:
            return .notTLS
        case SSL_R_UNSUPPORTED_PROTOCOL, SSL_R_VERSION_TOO_LOW, SSL_R_WRONG_SSL_VERSION: return .protocolVersion
        case let reason? where reason > SSL_AD_REASON_OFFSET:
            let alert = reason - SSL_AD_REASON_OFFSET
            return alert == SSL_AD_PROTOCOL_VERSION ? .protocolVersion : .alert(UInt8(clamping: alert))
        case _:
            guard let text = ERR_reason_error_string(ERR_peek_last_error()) else { return .closed }
            return .other(String(cString: text))
        }
    }

    private static func verificationFailure(_ verifyResult: Int, _ ssl: OpaquePointer) -> OutboundTLSFailure {
        let chain = peerChain(of: ssl)
        let now: Int = time(nil)
        switch Int32(verifyResult) {
        case X509_V_ERR_CERT_HAS_EXPIRED:
            let expired = chain.first { $0.notAfterSeconds <= now }
            return expired.map { .expired(atSeconds: $0.notAfterSeconds) } ?? .certificate("its CA has expired")
        case X509_V_ERR_CERT_NOT_YET_VALID:
            let early = chain.first { $0.notBeforeSeconds > now }
            return early.map { .notYetValid(beforeSeconds: $0.notBeforeSeconds) }
                ?? .certificate("its CA is not yet valid")
        case X509_V_ERR_HOSTNAME_MISMATCH, X509_V_ERR_IP_ADDRESS_MISMATCH:
            let expected = SSL_get_servername(ssl, TLSEXT_NAMETYPE_host_name).map { String(cString: $0) }
            return .nameMismatch(expected: expected, found: chain.first?.serverNames ?? [])
        case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT: return .selfSigned
        case X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN, X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT,
            X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY, X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE:
            return .unknownAuthority
        case _: return .certificate(String(cString: X509_verify_cert_error_string(verifyResult)))
        }
    }

    private static func peerChain(of ssl: OpaquePointer) -> [Certificate] {
        var chain: [Certificate] = []
        while let raw = gw_peer_certificate(ssl, Int32(chain.count)) { chain.append(Certificate(owning: raw)) }
        return chain
    }
}
