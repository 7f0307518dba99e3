import COpenSSL

/// Limits how long a TLS session can be resumed, because resumption does not verify the client again. The expiry time
/// is stored in the session's tickets, and resuming does not extend it.
enum TLSSessionExpiry {
    /// The time after which a client must perform a full handshake again.
    static let maxLifetimeSeconds = 86_400

    /// Stores the session's expiry time when OpenSSL generates a ticket. See SSL_CTX_set_session_ticket_cb(3).
    static let onGenerateTicket: SSL_CTX_generate_session_ticket_fn = { ssl, keys in
        guard let ssl, let keys else { return 0 }
        if SSL_session_reused(ssl) == 1 { return 1 }
        var expiry = Unmanaged<SessionTicketKeyRing>.fromOpaque(keys).takeUnretainedValue().now() + maxLifetimeSeconds
        var depth: Int32 = 0
        while let raw = gw_verified_certificate(ssl, depth) {
            expiry = min(expiry, Certificate(owning: raw).notAfterSeconds)
            depth += 1
        }
        return withUnsafeBytes(of: Int64(expiry).littleEndian) {
            SSL_SESSION_set1_ticket_appdata(SSL_get_session(ssl), $0.baseAddress, $0.count)
        }
    }

    /// Called after OpenSSL has tried to decrypt a ticket. Forces a full handshake if the ticket is invalid or has
    /// expired.
    static let onDecryptTicket: SSL_CTX_decrypt_session_ticket_fn = { _, session, _, _, status, keys in
        guard status == SSL_TICKET_SUCCESS || status == SSL_TICKET_SUCCESS_RENEW, let session, let keys,
            let expiry = storedExpiry(of: session),
            Unmanaged<SessionTicketKeyRing>.fromOpaque(keys).takeUnretainedValue().now() < expiry
        else { return SSL_TICKET_RETURN_IGNORE_RENEW }
        return status == SSL_TICKET_SUCCESS ? SSL_TICKET_RETURN_USE : SSL_TICKET_RETURN_USE_RENEW
    }

    private static func storedExpiry(of session: OpaquePointer) -> Int? {
        var start: UnsafeMutableRawPointer?
        var count = 0
        guard SSL_SESSION_get0_ticket_appdata(session, &start, &count) == 1, let start,
            count == MemoryLayout<Int64>.size
        else { return nil }
        return Int(Int64(littleEndian: start.loadUnaligned(as: Int64.self)))
    }
}
