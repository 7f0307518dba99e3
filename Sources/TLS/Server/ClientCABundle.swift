import COpenSSL

/// An immutable snapshot of the CA file against which client certificates are verified.
package final class ClientCABundle: @unchecked Sendable {
    let certificates: [Certificate]
    let digest: [UInt8]
    package let end: CertificateExpiry

    package init(_ path: String) throws(TLSError) {
        certificates = try PEMFile.certificates(path)
        end = CertificateExpiry(file: path, ofLast: certificates)
        digest = SHA256.digest(of: certificates.flatMap(\.text))
    }

    func install(in context: OpaquePointer) throws(TLSError) {
        for one in certificates {
            guard gw_believe(context, one.raw) == 1, gw_name_client_authority(context, one.raw) == 1 else {
                throw .noted("cannot use the client CA certificate")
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
