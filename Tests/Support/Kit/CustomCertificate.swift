import COpenSSL
import Posix
import TLS

/// A certificate built directly with OpenSSL, with subjects and chains that gwnode itself never issues.
final class CustomCertificate {
    private let certificate: OpaquePointer
    private let key: OpaquePointer

    /// - Parameter issuer: Nil for a self-signed certificate.
    init(_ subject: [(field: String, value: String)], issuer: CustomCertificate? = nil, isAuthority: Bool = false) {
        certificate = X509_new()
        key = gw_generate_key()
        X509_set_version(certificate, Int(X509_VERSION_3))
        ASN1_INTEGER_set_uint64(X509_get_serialNumber(certificate), .random(in: 1...UInt64.max))
        X509_gmtime_adj(X509_getm_notBefore(certificate), -3600)
        X509_gmtime_adj(X509_getm_notAfter(certificate), 86_400 * 30)
        let name = X509_get_subject_name(certificate)
        for (field, value) in subject {
            X509_NAME_add_entry_by_txt(name, field, MBSTRING_UTF8, value, -1, -1, 0)
        }
        X509_set_issuer_name(certificate, X509_get_subject_name(issuer?.certificate ?? certificate))
        X509_set_pubkey(certificate, key)
        var context = X509V3_CTX()
        X509V3_set_ctx(&context, certificate, certificate, nil, nil, 0)
        let constraint = X509V3_EXT_conf_nid(
            nil, &context, NID_basic_constraints, isAuthority ? "critical,CA:TRUE" : "critical,CA:FALSE")
        X509_add_ext(certificate, constraint, -1)
        X509_EXTENSION_free(constraint)
        X509_sign(certificate, issuer?.key ?? key, EVP_sha256())
    }

    deinit {
        X509_free(certificate)
        EVP_PKEY_free(key)
    }

    var pem: [UInt8] { Self.pem { PEM_write_bio_X509($0, certificate) } }

    func write(_ pair: TLSServerSettings.CertificateFiles) throws {
        try replaceFile(pair.certificate, with: pem)
        try replaceFile(pair.key, with: Self.pem { PEM_write_bio_PrivateKey($0, key, nil, nil, 0, nil, nil) })
    }

    private static func pem(_ write: (OpaquePointer?) -> Int32) -> [UInt8] {
        let bio = BIO_new(BIO_s_mem())
        defer { BIO_free(bio) }
        _ = write(bio)
        var start: UnsafePointer<UInt8>?
        let count = gw_bio_contents(bio, &start)
        return Array(UnsafeBufferPointer(start: start, count: count))
    }
}
