import COpenSSL

/// An immutable snapshot of the CA file against which client certificates are verified.
public final class ClientCABundle: @unchecked Sendable {
    let certificates: [Certificate]
    let digest: [UInt8]
    public let expiry: CertificateExpiry

    public init(_ path: String) throws(TLSError) {
        certificates = try PEMFile.certificates(path)
        expiry = CertificateExpiry(file: path, latestOf: certificates)
        digest = SHA256.digest(of: certificates.flatMap(\.pem))
    }

    func install(in context: OpaquePointer) throws(TLSError) {
        for certificate in certificates {
            guard gw_add_trust_anchor(context, certificate.raw) == 1, gw_add_client_ca(context, certificate.raw) == 1
            else {
                throw .fromErrorQueue("cannot use the client CA certificate")
            }
        }
    }
}

enum SHA256 {
    static let byteCount = 32

    static func digest(of bytes: [UInt8]) -> [UInt8] {
        var digest = [UInt8](repeating: 0, count: byteCount)
        EVP_Digest(bytes, bytes.count, &digest, nil, EVP_sha256(), nil)
        return digest
    }
}
