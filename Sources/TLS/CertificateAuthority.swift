import COpenSSL

/// A minimal CA that issues certificates for the nodes and operators of one cluster.
public struct CertificateAuthority {
    public let certificate: Certificate
    private let key: PrivateKey

    /// Certificates are backdated by this amount, because a verifier's clock may lag behind the signer's.
    private static let clockSkewSeconds = 3600
    private static let secondsPerDay = 86_400
    private static let maxCommonNameBytes = 64

    public init(_ certificate: Certificate, _ key: PrivateKey) throws(TLSError) {
        guard X509_check_private_key(certificate.raw, key.raw) == 1 else {
            throw .fromErrorQueue("the CA's key does not match its certificate")
        }
        guard X509_check_ca(certificate.raw) == 1 else {
            throw TLSError("not a CA certificate")
        }
        self.certificate = certificate
        self.key = key
    }

    /// Generates a new self-signed CA. `name` may contain only letters, digits, spaces and `-_.`. If `days` is nil, the
    /// CA is valid at any time.
    public static func generate(
        name: String, days: Int?
    ) throws(TLSError) -> (authority: CertificateAuthority, key: PrivateKey) {
        let key = try PrivateKey.generate()
        let builder = try CertificateBuilder(subject: name, publicKey: key, start: 0, days: days)
        try builder.addExtensions(
            issuer: builder.certificate,
            [
                (NID_basic_constraints, "critical,CA:TRUE,pathlen:0"),
                (NID_key_usage, "critical,keyCertSign,cRLSign"),
                (NID_subject_key_identifier, "hash"),
            ])
        try builder.sign(issuer: builder.certificate, key)
        return (try CertificateAuthority(builder.certificate, key), key)
    }

    /// Issues a certificate and a new key for a node. `hosts` are the DNS names or IP addresses at which the node is
    /// reached. The certificate becomes valid in `start` days and lasts for `days`.
    public func issue(
        for node: CertificateNodeName, hosts: [String], days: Int, startingInDays start: Int = 0
    ) throws(TLSError) -> (certificate: Certificate, key: PrivateKey) {
        let key = try PrivateKey.generate()
        return (try certify(key, as: .node(node), hosts: hosts, days: days, start: start), key)
    }

    /// Issues a certificate for a key that the node has created itself. It is valid at any time, because renewing it
    /// would need a quorum, and a quorum needs valid certificates.
    public func certify(_ key: PublicKey, for node: CertificateNodeName, hosts: [String]) throws(TLSError)
        -> Certificate
    {
        guard let parsed = key.parsed() else { throw TLSError("not a public key") }
        return try certify(parsed, as: .node(node), hosts: hosts, days: nil, start: 0)
    }

    /// Issues a client certificate and a new key with which an operator authenticates to the admin API.
    public func issue(
        forOperator name: String, of cluster: String, days: Int
    ) throws(TLSError) -> (certificate: Certificate, key: PrivateKey) {
        let key = try PrivateKey.generate()
        return (try certify(key, as: .operatorNamed(name, cluster: cluster), hosts: [], days: days, start: 0), key)
    }

    private func certify(
        _ memberKey: PrivateKey, as member: ClusterCertificateSubject, hosts: [String], days: Int?, start: Int
    ) throws(TLSError) -> Certificate {
        let usage =
            switch member {
            case .node: "serverAuth,clientAuth"
            case .operatorNamed: "clientAuth"
            }
        let builder = try CertificateBuilder(
            subject: String("\(member.cluster) \(member)".suffix(Self.maxCommonNameBytes)), publicKey: memberKey,
            start: start, days: days)
        let names = ["URI:\(member.uri)"] + hosts.map { Self.isIPAddress($0) ? "IP:\($0)" : "DNS:\($0)" }
        try builder.addExtensions(
            issuer: certificate,
            [
                (NID_basic_constraints, "critical,CA:FALSE"),
                (NID_key_usage, "critical,digitalSignature"),
                (NID_ext_key_usage, usage),
                (NID_subject_key_identifier, "hash"),
                (NID_authority_key_identifier, "keyid:always"),
                (NID_subject_alt_name, names.joined(separator: ",")),
            ])
        try builder.sign(issuer: certificate, key)
        return builder.certificate
    }

    private static func isIPAddress(_ host: String) -> Bool {
        host.contains(":") || host.utf8.allSatisfy { 0x30...0x39 ~= $0 || $0 == 0x2e }
    }

    /// Builds an X.509 certificate: create it, add extensions, then sign it.
    struct CertificateBuilder {
        let certificate: Certificate

        init(subject: String, publicKey: PrivateKey, start: Int, days: Int?) throws(TLSError) {
            guard let raw = X509_new() else { throw .fromErrorQueue("cannot create a certificate") }
            certificate = Certificate(owning: raw)
            let serial = BN_new()
            defer { BN_free(serial) }
            let name = X509_NAME_new()
            defer { X509_NAME_free(name) }
            guard X509_set_version(raw, Int(X509_VERSION_3)) == 1, BN_rand(serial, 127, -1, 0) == 1,
                BN_to_ASN1_INTEGER(serial, X509_get_serialNumber(raw)) != nil,
                Self.setValidity(of: raw, start: start, days: days),
                X509_NAME_add_entry_by_txt(name, "CN", MBSTRING_UTF8, subject, -1, -1, 0) == 1,
                X509_set_subject_name(raw, name) == 1, X509_set_pubkey(raw, publicKey.raw) == 1
            else { throw .fromErrorQueue("cannot create a certificate") }
        }

        /// Without `days`, the certificate has no expiry date (RFC 5280, section 4.1.2.5).
        private static func setValidity(of raw: OpaquePointer, start: Int, days: Int?) -> Bool {
            guard let days else {
                return ASN1_TIME_set_string_X509(X509_getm_notBefore(raw), "19700101000000Z") == 1
                    && ASN1_TIME_set_string_X509(X509_getm_notAfter(raw), "99991231235959Z") == 1
            }
            return X509_gmtime_adj(X509_getm_notBefore(raw), start * secondsPerDay - clockSkewSeconds) != nil
                && X509_gmtime_adj(X509_getm_notAfter(raw), (start + days) * secondsPerDay) != nil
        }

        /// Adds X.509v3 extensions, whose values use OpenSSL's x509v3_config syntax.
        func addExtensions(issuer: Certificate, _ extensions: [(identifier: Int32, value: String)]) throws(TLSError) {
            var context = X509V3_CTX()
            X509V3_set_ctx(&context, issuer.raw, certificate.raw, nil, nil, 0)
            for (identifier, value) in extensions {
                guard let x509Extension = X509V3_EXT_conf_nid(nil, &context, identifier, value) else {
                    throw .fromErrorQueue("a certificate cannot contain '\(value)'")
                }
                defer { X509_EXTENSION_free(x509Extension) }
                guard X509_add_ext(certificate.raw, x509Extension, -1) == 1 else { throw .fromErrorQueue("'\(value)'") }
            }
        }

        func sign(issuer: Certificate, _ key: PrivateKey) throws(TLSError) {
            guard X509_set_issuer_name(certificate.raw, X509_get_subject_name(issuer.raw)) == 1,
                X509_sign(certificate.raw, key.raw, EVP_sha256()) > 0
            else { throw .fromErrorQueue("cannot sign the certificate") }
        }
    }
}
