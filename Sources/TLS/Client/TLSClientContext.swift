import COpenSSL

/// An immutable OpenSSL context for outbound TLS connections, with its trusted CAs and client certificate.
public final class TLSClientContext: @unchecked Sendable {
    private let raw: OpaquePointer
    private let name: String?
    private var verifiesName: Bool = true
    /// The expiry times of the configured CA file and of the client certificate.
    public let expiries: [CertificateExpiry]
    /// The file of the client certificate, if its key usages do not allow a TLS client to use it.
    public private(set) var fileWithoutClientUsage: String?
    private let secret: InstalledPreSharedKey?

    public init(_ settings: TLSClientSettings) throws(TLSError) {
        guard let raw = SSL_CTX_new(TLS_client_method()) else { throw .fromErrorQueue("cannot set up TLS") }
        do throws(TLSError) { expiries = try Self.configure(raw, settings) } catch {
            SSL_CTX_free(raw)
            throw error
        }
        self.raw = raw
        name = settings.serverName
        verifiesName = settings.verification != .chain
        secret = nil
        if let leaf: OpaquePointer = SSL_CTX_get0_certificate(raw),
            X509_check_purpose(leaf, X509_PURPOSE_SSL_CLIENT, 0) != 1
        {
            fileWithoutClientUsage = settings.certificate?.certificate
        }
    }

    /// Creates a client context that accepts only servers that know the pre-shared key.
    public init(_ secret: PreSharedKey) throws(TLSError) {
        guard let raw = SSL_CTX_new(TLS_client_method()) else { throw .fromErrorQueue("cannot set up TLS") }
        gw_prepare_client(raw)
        // No CA is trusted, so a server that presents a certificate instead of the pre-shared key fails verification.
        SSL_CTX_set_verify(raw, SSL_VERIFY_PEER, nil)
        do throws(TLSError) { self.secret = try InstalledPreSharedKey(secret, in: raw) } catch {
            SSL_CTX_free(raw)
            throw error
        }
        self.raw = raw
        name = nil
        expiries = []
    }

    /// Creates a client context that trusts only `authorities`.
    public init(trusting authorities: [Certificate]) throws(TLSError) {
        guard let raw = SSL_CTX_new(TLS_client_method()) else { throw .fromErrorQueue("cannot set up TLS") }
        self.raw = raw
        name = nil
        expiries = []
        secret = nil
        gw_prepare_client(raw)
        SSL_CTX_set_verify(raw, SSL_VERIFY_PEER, nil)
        for authority in authorities where gw_add_trust_anchor(raw, authority.raw) != 1 {
            throw .fromErrorQueue("cannot use the CA certificate")
        }
    }

    /// Creates a client context from certificates that are already in memory.
    ///
    /// - Parameters:
    ///   - authorities: The only CAs to trust. If nil, `verifiesCertificate` decides between the system's and no check.
    ///   - identity: The client certificate, followed by its intermediates, and its key.
    public convenience init(
        authorities: [Certificate]?, verifiesCertificate: Bool, identity: (chain: [Certificate], key: PrivateKey)?
    ) throws(TLSError) {
        if let authorities {
            try self.init(trusting: authorities)
        } else {
            try self.init(TLSClientSettings(verification: verifiesCertificate ? .chainAndName : .off))
        }
        if let identity { try CertifiedKey(chain: identity.chain, key: identity.key).install(in: raw) }
    }

    /// Shares the OpenSSL context of `client`, but uses `name` for SNI and host name verification.
    public init(_ client: TLSClientContext, serverName name: String) {
        SSL_CTX_up_ref(client.raw)
        raw = client.raw
        expiries = client.expiries
        self.name = name
        verifiesName = client.verifiesName
        secret = nil
    }

    deinit { SSL_CTX_free(raw) }

    private static func configure(
        _ raw: OpaquePointer, _ settings: TLSClientSettings
    ) throws(TLSError) -> [CertificateExpiry] {
        gw_prepare_client(raw)
        guard gw_set_minimum_version(raw, settings.minimumVersion.openSSLVersion) == 1 else {
            throw .fromErrorQueue("cannot use TLS \(settings.minimumVersion.rawValue)")
        }
        SSL_CTX_set_verify(raw, settings.verifiesCertificate ? SSL_VERIFY_PEER : SSL_VERIFY_NONE, nil)
        var expiries: [CertificateExpiry] = []
        if let authority = settings.authority {
            let authorities = try PEMFile.certificates(authority)
            for certificate in authorities where gw_add_trust_anchor(raw, certificate.raw) != 1 {
                throw .fromErrorQueue("\(authority): cannot use this file")
            }
            expiries.append(CertificateExpiry(file: authority, latestOf: authorities))
        } else if settings.verifiesCertificate {
            let system = try SystemAuthorities.current()
            withExtendedLifetime(system) { SSL_CTX_set1_cert_store(raw, system.store) }
        }
        guard let pair = settings.certificate else { return expiries }
        let credentials = try CertifiedKey(pair)
        do throws(TLSError) { try credentials.install(in: raw) } catch {
            throw TLSError("\(pair.certificate), \(pair.key): \(error)")
        }
        return expiries + [CertificateExpiry(file: pair.certificate, of: credentials.chain[0])]
    }

    /// Creates an `SSL` object in client mode. `address` is the server's numeric IP address without a port. Returns nil
    /// if OpenSSL runs out of memory.
    func makeConnection(address: String, bio: OpaquePointer) -> OpaquePointer? {
        guard let ssl = gw_ssl_new(raw, bio) else { return nil }
        SSL_set_connect_state(ssl)
        let parameters: OpaquePointer? = SSL_get0_param(ssl)
        let isNamed =
            if let name {
                gw_set_server_name(ssl, name) == 1
                    && (!verifiesName || X509_VERIFY_PARAM_set1_ip_asc(parameters, name) == 1
                        || X509_VERIFY_PARAM_set1_host(parameters, name, 0) == 1)
            } else {
                !verifiesName || X509_VERIFY_PARAM_set1_ip_asc(parameters, address) == 1
            }
        if isNamed { return ssl }
        SSL_free(ssl)
        return nil
    }
}

/// Client contexts compare by identity, so reloading the same files yields a different context.
extension TLSClientContext: Hashable {
    public static func == (one: TLSClientContext, other: TLSClientContext) -> Bool { one === other }

    public func hash(into hasher: inout Hasher) { hasher.combine(ObjectIdentifier(self)) }
}
