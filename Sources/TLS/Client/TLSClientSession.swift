import COpenSSL

/// A TLS session (`SSL_SESSION`) that a client saves in order to resume it on a later connection.
public final class TLSClientSession: @unchecked Sendable {
    let raw: OpaquePointer

    init(owning raw: OpaquePointer) { self.raw = raw }

    deinit { SSL_SESSION_free(raw) }
}
