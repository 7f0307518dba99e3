import COpenSSL
import Posix

/// The OpenSSL contexts of one TLS listener. Immutable: a changed certificate file creates a new instance, and open
/// connections keep the one that they started with. ACME certificates are looked up during each handshake.
public final class TLSServerContext: @unchecked Sendable {
    /// One `SSL_CTX` per listed certificate, or a single one without a certificate. The context for ACME challenges, if
    /// any, comes last.
    private let contexts: [OpaquePointer]
    private let challenge: OpaquePointer?
    private let names: SNICertificateMap
    private let certificates: [ServerCertificate]
    /// Nil if the listener asks no client for a certificate.
    public let clientPolicy: ClientCertificatePolicy?
    private let acme: ListenerACMECertificates?
    /// The names to select by ALPN, in order of preference.
    private let protocols: [[UInt8]]
    private let rejectsUnknownNames: Bool
    public let supportsHTTP2: Bool
    public let servesHTTP: Bool
    public let keepsClientCertificates: Bool
    public let recordLayer: TLSRecordLayer
    private let sessionIDContext: [UInt8]
    /// The session ID context for the hosts that `clientPolicy` does not cover.
    private let publicSessionIDContext: [UInt8]
    /// The session ticket keys. They are retained here because OpenSSL's ticket callbacks use them for as long as the
    /// `SSL_CTX` objects live.
    private let ticketKeys: SessionTicketKeyRing
    private let secret: InstalledPreSharedKey?

    /// The `SSL_CTX` that a connection starts with, before SNI selects another.
    var initialContext: OpaquePointer { contexts[0] }

    /// Creates the TLS contexts of a listener.
    ///
    /// - Parameters:
    ///   - certificates: The first is the default for unknown names. If empty, the first one of `acme` is.
    ///   - clientCAs: The CAs for client certificates, or nil if the settings request none.
    ///   - name: The listener's name.
    ///   - acme: The listener's ACME certificates and challenges, or nil if it does not use ACME.
    public init(
        _ settings: TLSServerSettings, _ certificates: [ServerCertificate], clientCAs: ClientCABundle?, name: String,
        ticketKeys: SessionTicketKeyRing, acme: ListenerACMECertificates? = nil
    ) throws(TLSError) {
        var contexts: [OpaquePointer] = []
        var names = SNICertificateMap()
        let sessionIDContext = Self.sessionIDContext(
            of: name, settings.clientCertificates?.mode, clientCAs, keepsCertificates: settings.keepsClientCertificates)
        do throws(TLSError) {
            for index in 0..<max(certificates.count, 1) {
                let context = try Self.makeContext(settings)
                contexts.append(context)
                try clientCAs?.install(in: context)
                SSL_CTX_set_session_id_context(context, sessionIDContext, UInt32(sessionIDContext.count))
                guard index < certificates.count else { continue }
                try certificates[index].certifiedKey.install(in: context)
                if certificates[index].certifiedKey.chain.count == 1 { gw_store_chain(context) }
                names.add(certificates[index].names, index: index, keyType: certificates[index].certifiedKey.keyType)
            }
            if acme != nil { contexts.append(try Self.makeContext(settings)) }
        } catch {
            for context in contexts { SSL_CTX_free(context) }
            throw error
        }
        self.contexts = contexts
        challenge = acme == nil ? nil : contexts.last
        self.acme = acme
        self.certificates = certificates
        clientPolicy = settings.clientCertificates.map { ClientCertificatePolicy($0, authorities: clientCAs) }
        let httpNames = settings.supportsHTTP2 ? ["h2", "http/1.1"] : ["http/1.1"]
        protocols = (settings.servesHTTP ? httpNames : settings.forwardedProtocols).map { Array($0.utf8) }
        keepsClientCertificates = settings.keepsClientCertificates
        self.names = names
        self.ticketKeys = ticketKeys
        secret = nil
        rejectsUnknownNames = settings.unknownName == .refuse
        supportsHTTP2 = settings.supportsHTTP2
        servesHTTP = settings.servesHTTP
        recordLayer = settings.recordLayer
        self.sessionIDContext = sessionIDContext
        publicSessionIDContext = Self.sessionIDContext(of: name, nil, nil, keepsCertificates: false)
        let userData = Unmanaged.passUnretained(self).toOpaque()
        for context in contexts {
            gw_set_sni_callback(context, Self.selectCertificate, userData)
            if !protocols.isEmpty { SSL_CTX_set_alpn_select_cb(context, Self.selectProtocol, userData) }
            if settings.issuesTickets {
                ticketKeys.attach(to: context, savingChains: keepsClientCertificates)
            } else {
                gw_disable_tickets(context)
            }
        }
        SSL_CTX_set_client_hello_cb(initialContext, Self.onClientHello, userData)
        guard let challengeContext = self.challenge else { return }
        gw_set_sni_callback(challengeContext, Self.selectChallenge, userData)
        SSL_CTX_set_alpn_select_cb(challengeContext, ACMEChallengeCertificate.selectProtocol, nil)
    }

    /// Creates a server context that accepts only clients that know the pre-shared key.
    public init(_ secret: PreSharedKey) throws(TLSError) {
        guard let context = SSL_CTX_new(TLS_server_method()) else { throw .fromErrorQueue("cannot set up TLS") }
        gw_prepare_server(context)
        gw_disable_tickets(context)
        do throws(TLSError) { self.secret = try InstalledPreSharedKey(secret, in: context) } catch {
            SSL_CTX_free(context)
            throw error
        }
        contexts = [context]
        challenge = nil
        acme = nil
        (certificates, protocols, keepsClientCertificates) = ([], [], false)
        clientPolicy = nil
        names = SNICertificateMap()
        ticketKeys = SessionTicketKeyRing()
        rejectsUnknownNames = false
        supportsHTTP2 = false
        servesHTTP = true
        recordLayer = .libssl
        (sessionIDContext, publicSessionIDContext) = ([], [])
    }

    deinit { for context in contexts { SSL_CTX_free(context) } }

    /// Returns a digest of all settings that decide whether a client is admitted. All listeners share the ticket keys,
    /// so OpenSSL compares this value to reject tickets that were issued under other settings.
    private static func sessionIDContext(
        of listener: String, _ mode: TLSServerSettings.ClientCertificates.Mode?, _ clientCAs: ClientCABundle?,
        keepsCertificates: Bool
    ) -> [UInt8] {
        // The 2 is the version of the tickets' data, which has no `VerifiedChain` up to 0.3.0.
        let rules: String = mode.map { "\($0.rawValue) 2\(keepsCertificates ? " kept" : "")" } ?? "none"
        return SHA256.digest(of: Array("\(listener)\n\(rules)\n".utf8) + (clientCAs?.digest ?? []))
    }

    /// Returns whether a request for `host` may use a connection that was opened with a different SNI name. It may
    /// unless a handshake for `host` would have been rejected.
    public func mayServe(_ host: UnsafeRawBufferPointer) -> Bool {
        !rejectsUnknownNames || names.match(String(decoding: host, as: UTF8.self), or: acme) != nil
    }

    /// Returns what a handshake with this server name would present now.
    public func selection(for name: String) -> CertificateSelection {
        let own: SNICertificateMap.Match? = match(name)
        let entries: [CertificateSelection.Entry] =
            switch own ?? fallback {
            case .listed(let indices): indices.map { .init(listed: certificates[$0]) }
            case .acme(let certificate): [.init(source: .acme, name: certificate.expiry.file)]
            case nil: []
            }
        return CertificateSelection(entries: entries, coversName: own != nil)
    }

    public func hasCertificate(for name: String) -> Bool { match(name) != nil }

    /// The hosts and wildcards of the listed certificates, and those that are ordered by ACME.
    public var configuredNames: [String] {
        certificates.flatMap(\.names).map(SNICertificateMap.normalized) + (acme?.orderedNames ?? [])
    }

    private func match(_ name: String) -> SNICertificateMap.Match? {
        names.match(name, or: acme, isValid: isValid, isOverdue: isOverdue)
    }

    /// The default certificate, for clients whose server name is missing or unknown.
    private var fallback: SNICertificateMap.Match? {
        if rejectsUnknownNames { return nil }
        return certificates.isEmpty ? acme?.first.map(SNICertificateMap.Match.acme) : .listed(indices: defaults)
    }

    /// The certificates for the first name of the first certificate, which must exist.
    private var defaults: [Int] {
        certificates[0].names.first.flatMap { name in names.certificates(for: name, isValid: isValid) } ?? [0]
    }

    private static var now: Int { Int(WallTime.now().millisecondsSince1970 / 1000) }

    private func isValid(certificate index: Int) -> Bool { certificates[index].expiry.isValid(at: Self.now) }

    /// The last day counts too, because clients' clocks differ.
    private func isOverdue(certificate index: Int) -> Bool {
        certificates[index].expiry.seconds - Self.now <= 86_400
    }

    /// Returns whether the handshake was an ACME validation, which skips client authentication. The negotiated ALPN
    /// protocol is not a reliable sign, because a client can offer a different one after a HelloRetryRequest.
    public func presentedChallenge(on connection: SSLHandle) -> Bool {
        guard let challenge else { return false }
        return SSL_get_SSL_CTX(connection.ssl) == challenge
    }

    private static func makeContext(_ settings: TLSServerSettings) throws(TLSError) -> OpaquePointer {
        guard let context = SSL_CTX_new(TLS_server_method()) else { throw .fromErrorQueue("cannot set up TLS") }
        gw_prepare_server(context)
        if settings.recordLayer == .gwnode { TLSKeyCapture.install(in: context) }
        gw_prefer_own_ciphers(context)
        gw_verify_clients(context, settings.clientCertificates?.mode.verifyMode ?? SSL_VERIFY_NONE)
        let isModern = settings.profile == .modern || settings.minimumVersion == .tls13
        if gw_set_minimum_version(context, isModern ? TLS1_3_VERSION : TLS1_2_VERSION) == 1,
            SSL_CTX_set_cipher_list(context, intermediateCiphers) == 1,
            SSL_CTX_set_ciphersuites(context, modernCiphers) == 1, setGroups(of: context)
        {
            return context
        }
        SSL_CTX_free(context)
        throw .fromErrorQueue("cannot set the ciphers")
    }

    /// The ciphers of Mozilla's intermediate profile, except DHE, which needs parameters and costs the server far more
    /// than the client. AES-128 comes first because it is paired with SHA-256, which makes a handshake a tenth cheaper
    /// than SHA-384 does.
    private static let intermediateCiphers =
        "ECDHE-ECDSA-AES128-GCM-SHA256:ECDHE-ECDSA-AES256-GCM-SHA384:ECDHE-ECDSA-CHACHA20-POLY1305:"
        + "ECDHE-RSA-AES128-GCM-SHA256:ECDHE-RSA-AES256-GCM-SHA384:ECDHE-RSA-CHACHA20-POLY1305"
    private static let modernCiphers = "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256"
    private static let classicalGroups = "X25519:P-256:P-384"

    /// Prefers post-quantum key exchange, even if the client has to send a second key share for it. Support is detected
    /// at run time, because the loaded OpenSSL may differ from the build's: versions before 3.5 reject the post-quantum
    /// group list.
    private static func setGroups(of context: OpaquePointer) -> Bool {
        // Mozilla's profiles lack P-521, but TLS 1.2 accepts a client's certificate only on one of these curves.
        let groups = classicalGroups + (SSL_CTX_get_verify_mode(context) == SSL_VERIFY_NONE ? "" : ":P-521")
        if gw_set_groups(context, "X25519MLKEM768/" + groups) == 1 { return true }
        ERR_clear_error()
        return gw_set_groups(context, groups) == 1
    }

    /// OpenSSL runs this before all other handshake callbacks, and before it resumes a session.
    private static let onClientHello: SSL_client_hello_cb_fn = { ssl, _, argument in
        guard let ssl, let argument else { return SSL_CLIENT_HELLO_SUCCESS }
        let server = Unmanaged<TLSServerContext>.fromOpaque(argument).takeUnretainedValue()
        if ACMEChallengeCertificate.isRequested(by: ssl), server.acme?.table.hasChallenges == true {
            SSL_set_SSL_CTX(ssl, server.challenge)
            SSL_set_verify(ssl, SSL_VERIFY_NONE, nil)
        } else if let policy = server.clientPolicy, !policy.coversAllHosts {
            server.selectClientVerification(on: ssl, by: policy)
        }
        return SSL_CLIENT_HELLO_SUCCESS
    }

    /// Asks for a certificate only if the policy covers the server name. Such a name shares its sessions with no other.
    private func selectClientVerification(on ssl: OpaquePointer, by policy: ClientCertificatePolicy) {
        let name: [UInt8] = Self.serverName(inClientHelloOf: ssl)
        let isCovered: Bool = policy.covers(name: name)
        let context: [UInt8] = isCovered ? SHA256.digest(of: sessionIDContext + name) : publicSessionIDContext
        SSL_set_verify(ssl, isCovered ? SSL_CTX_get_verify_mode(initialContext) : SSL_VERIFY_NONE, nil)
        SSL_set_session_id_context(ssl, context, UInt32(context.count))
    }

    private static func serverName(inClientHelloOf ssl: OpaquePointer) -> [UInt8] {
        var start: UnsafePointer<UInt8>?
        var count = 0
        guard SSL_client_hello_get0_ext(ssl, UInt32(TLSEXT_TYPE_server_name), &start, &count) == 1 else { return [] }
        // OpenSSL later refuses the extension unless it has exactly one name, after two lengths and a type.
        let name = UnsafeBufferPointer(start: start, count: count).dropFirst(5)
        return Array(SNICertificateMap.normalized(String(decoding: name, as: UTF8.self)).utf8)
    }

    private static let selectChallenge: gw_sni_callback = { ssl, alert, argument in
        guard let ssl, let argument else { return SSL_TLSEXT_ERR_NOACK }
        let server = Unmanaged<TLSServerContext>.fromOpaque(argument).takeUnretainedValue()
        let challenge = serverName(of: ssl).flatMap {
            server.acme?.table.challenge(of: SNICertificateMap.normalized($0))
        }
        return present(challenge?.certifiedKey, on: ssl, alert) ? SSL_TLSEXT_ERR_OK : SSL_TLSEXT_ERR_ALERT_FATAL
    }

    private static let selectCertificate: gw_sni_callback = { ssl, alert, argument in
        guard let ssl, let argument else { return SSL_TLSEXT_ERR_NOACK }
        let server = Unmanaged<TLSServerContext>.fromOpaque(argument).takeUnretainedValue()
        let name: String? = serverName(of: ssl)
        let match: SNICertificateMap.Match? = name.flatMap(server.match)
        let isPresented: Bool =
            switch match ?? server.fallback {
            case .listed(let indices): server.offer(indices, on: ssl, alert)
            case .acme(let certificate): present(certificate.certifiedKey, on: ssl, alert)
            case nil: present(nil, on: ssl, alert)
            }
        guard isPresented else { return SSL_TLSEXT_ERR_ALERT_FATAL }
        // A TLS 1.2 session keeps only an acknowledged name, and the policy needs it after a resumption.
        let acknowledgesName: Bool = match != nil || name != nil && server.clientPolicy != nil
        return acknowledgesName ? SSL_TLSEXT_ERR_OK : SSL_TLSEXT_ERR_NOACK
    }

    /// Lets the connection choose among listed certificates. If that fails, sets the alert and returns false.
    private func offer(_ indices: [Int], on ssl: OpaquePointer, _ alert: UnsafeMutablePointer<Int32>?) -> Bool {
        if indices[0] > 0 { SSL_set_SSL_CTX(ssl, contexts[indices[0]]) }
        if indices.dropFirst().allSatisfy({ certificates[$0].certifiedKey.add(toConnection: ssl) }) { return true }
        alert?.pointee = SSL_AD_INTERNAL_ERROR
        return false
    }

    private static func serverName(of ssl: OpaquePointer) -> String? {
        SSL_get_servername(ssl, TLSEXT_NAMETYPE_host_name).map { String(cString: $0) }
    }

    /// Installs a certificate on the connection. If there is none or that fails, sets the alert and returns false.
    private static func present(_ key: CertifiedKey?, on ssl: OpaquePointer, _ alert: UnsafeMutablePointer<Int32>?)
        -> Bool
    {
        if key?.install(onConnection: ssl) == true { return true }
        alert?.pointee = key == nil ? SSL_AD_UNRECOGNIZED_NAME : SSL_AD_INTERNAL_ERROR
        return false
    }

    /// The ALPN callback. It rejects a client that offers only protocols that the listener does not serve
    /// (RFC 7301, section 3.2).
    private static let selectProtocol: SSL_CTX_alpn_select_cb_func = {
        _, selected, selectedLength, offered, count, argument in
        guard let offered, let selected, let selectedLength, let argument else { return SSL_TLSEXT_ERR_NOACK }
        let server = Unmanaged<TLSServerContext>.fromOpaque(argument).takeUnretainedValue()
        let list = UnsafeBufferPointer(start: offered, count: Int(count))
        let isSelected = server.protocols.contains { name in
            guard let offset = find(name, in: list) else { return false }
            selected.pointee = offered + offset
            selectedLength.pointee = UInt8(name.count)
            return true
        }
        return isSelected ? SSL_TLSEXT_ERR_OK : SSL_TLSEXT_ERR_ALERT_FATAL
    }

    /// Returns the offset of `name` in an ALPN list of length-prefixed names.
    private static func find(_ name: [UInt8], in list: UnsafeBufferPointer<UInt8>) -> Int? {
        var position = 0
        while position < list.count {
            let (start, end) = (position + 1, position + 1 + Int(list[position]))
            if end <= list.count, list[start..<end].elementsEqual(name) { return start }
            position = end
        }
        return nil
    }
}

extension TLSServerSettings.ClientCertificates.Mode {
    fileprivate var verifyMode: Int32 {
        switch self {
        case .optional: SSL_VERIFY_PEER
        case .required: SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT
        }
    }
}
