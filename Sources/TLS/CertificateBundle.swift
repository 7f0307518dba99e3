/// A certificate chain and its private key in standard PEM, taken from text that has them in any order.
public struct CertificateBundle: Sendable {
    public let chain: [UInt8]
    public let key: [UInt8]

    /// Extracts the certificates and the key, and checks that a listener can use them. The chain is written anew, so
    /// that it cannot contain the key.
    public init(pem: [UInt8]) throws(TLSError) {
        if let error = Certificate.parseError(in: pem) { throw error }
        var certificates: [[UInt8]] = []
        // Tools write the leaf into a file of its own and also into the full chain.
        for text in try Certificate.readAll(pem).map(\.pem) where !certificates.contains(text) {
            certificates.append(text)
        }
        let privateKey = try PrivateKey.read(pem)
        chain = Array(certificates.joined())
        key = privateKey.pem
        _ = try ServerCertificate(chain: chain, key: privateKey, name: "")
    }
}
