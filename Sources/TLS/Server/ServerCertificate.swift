import COpenSSL

/// An immutable snapshot of a listener's certificate chain and private key.
package final class ServerCertificate: @unchecked Sendable {
    /// The files that the certificate was loaded from, or nil if the cluster obtained it through ACME.
    package let files: TLSServerSettings.CertificateFiles?
    package let end: CertificateExpiry
    let credentials: CertifiedKey
    package let names: [String]

    package convenience init(_ files: TLSServerSettings.CertificateFiles) throws(TLSError) {
        let credentials = try CertifiedKey(files)
        do throws(TLSError) { try self.init(credentials, files, name: files.certificate) } catch {
            throw TLSError("\(files.certificate), \(files.key): \(error)")
        }
    }

    /// Creates a server certificate from memory. `chain` is in PEM and starts with the leaf. `name` replaces the file
    /// name in messages.
    package convenience init(chain: [UInt8], key: PrivateKey, name: String) throws(TLSError) {
        try self.init(CertifiedKey(chain: try Certificate.readAll(chain), key: key), nil, name: name)
    }

    private init(
        _ credentials: CertifiedKey, _ files: TLSServerSettings.CertificateFiles?, name: String
    ) throws(TLSError) {
        self.files = files
        self.credentials = credentials
        names = credentials.chain[0].serverNames
        end = CertificateExpiry(file: name, seconds: credentials.chain[0].expirySeconds)
        guard let context = SSL_CTX_new(TLS_server_method()) else { throw .noted("cannot set up TLS") }
        defer { SSL_CTX_free(context) }
        try credentials.install(in: context)
    }

    /// The time at which the certificate becomes valid, in seconds since the Unix epoch.
    package var startSeconds: Int { credentials.chain[0].startSeconds }

    /// A warning about a chain that is usable but out of order, or nil.
    package var advice: String? { credentials.disorder.map { "\(end.file): \($0)" } }
}
