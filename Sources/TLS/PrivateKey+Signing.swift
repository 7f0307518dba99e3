import COpenSSL

/// The operations that ACME needs. They require a P-256 key, as `generate` creates.
extension PrivateKey {
    private static let scalarBytes = 32

    /// The x and y coordinates of the public key, 32 bytes each.
    public var publicPoint: [UInt8] {
        // The encoded point starts with one byte that marks it as uncompressed.
        var point = [UInt8](repeating: 0, count: 1 + 2 * Self.scalarBytes)
        var count = 0
        let isRead = EVP_PKEY_get_octet_string_param(raw, "pub", &point, point.count, &count) == 1
        precondition(isRead && count == point.count, "the key is on the curve P-256")
        return Array(point.dropFirst())
    }

    /// Signs with ES256 (RFC 7518, section 3.4) and returns R followed by S, 32 bytes each.
    public func signature(of bytes: [UInt8]) throws(TLSError) -> [UInt8] {
        guard let context = EVP_MD_CTX_new() else { throw .fromErrorQueue("cannot sign") }
        defer { EVP_MD_CTX_free(context) }
        var count = Int(EVP_PKEY_get_size(raw))
        var encoded = [UInt8](repeating: 0, count: count)
        guard EVP_DigestSignInit(context, nil, EVP_sha256(), nil, raw) == 1,
            EVP_DigestSign(context, &encoded, &count, bytes, bytes.count) == 1
        else { throw .fromErrorQueue("cannot sign") }
        let signature = encoded.withUnsafeBufferPointer { encoded in
            var start = encoded.baseAddress
            return d2i_ECDSA_SIG(nil, &start, count)
        }
        guard let signature else { throw .fromErrorQueue("cannot sign") }
        defer { ECDSA_SIG_free(signature) }
        var rawSignature: [UInt8] = []
        for scalar in [ECDSA_SIG_get0_r(signature), ECDSA_SIG_get0_s(signature)] {
            var part = [UInt8](repeating: 0, count: Self.scalarBytes)
            BN_bn2binpad(scalar, &part, Int32(part.count))
            rawSignature += part
        }
        return rawSignature
    }

    /// Returns a DER-encoded certificate signing request (RFC 2986) for the DNS names.
    public func certificateRequest(for hosts: [String]) throws(TLSError) -> [UInt8] {
        let failure = "cannot create a certificate request"
        guard let request = X509_REQ_new(), let extensions = OPENSSL_sk_new_null() else {
            throw .fromErrorQueue(failure)
        }
        defer {
            OPENSSL_sk_free(extensions)
            X509_REQ_free(request)
        }
        var context = X509V3_CTX()
        X509V3_set_ctx(&context, nil, nil, request, nil, 0)
        let list = hosts.map { "DNS:\($0)" }.joined(separator: ",")
        guard let names = X509V3_EXT_conf_nid(nil, &context, NID_subject_alt_name, list) else {
            throw .fromErrorQueue(failure)
        }
        defer { X509_EXTENSION_free(names) }
        guard OPENSSL_sk_push(extensions, UnsafeRawPointer(names)) > 0,
            X509_REQ_add_extensions(request, extensions) == 1, X509_REQ_set_pubkey(request, raw) == 1,
            X509_REQ_sign(request, raw, EVP_sha256()) > 0
        else { throw .fromErrorQueue(failure) }
        var encoded = [UInt8](repeating: 0, count: Int(max(0, i2d_X509_REQ(request, nil))))
        encoded.withUnsafeMutableBufferPointer { encoded in
            var start = encoded.baseAddress
            _ = i2d_X509_REQ(request, &start)
        }
        return encoded
    }
}
