import Model
import State
import TLS

/// The certificates from `gwnode certificates add` that the listeners use, decrypted and ready to serve.
struct StoredCertificateCache {
    private var stored: [String: StoredCertificate] = [:]
    private var keyring = EncryptionKeyring()
    private(set) var entries: [String: Result<ServerCertificate, TLSError>] = [:]

    /// Applies the replicated state. Returns true if a certificate in use was loaded again.
    mutating func update(_ certificates: [String: StoredCertificate], _ keyring: EncryptionKeyring) -> Bool {
        guard certificates != stored || keyring != self.keyring else { return false }
        let changed = entries.keys.filter { certificates[$0] != stored[$0] || keyring != self.keyring }
        (stored, self.keyring) = (certificates, keyring)
        for name in changed { entries[name] = load(name) }
        return !changed.isEmpty
    }

    mutating func setNames(_ names: Set<String>) {
        entries = Dictionary(uniqueKeysWithValues: names.map { ($0, entries[$0] ?? load($0)) })
    }

    /// Returns a certificate and its intermediates, which need no encryption key.
    func chain(of name: String) -> [Certificate]? { stored[name].flatMap { try? Certificate.readAll($0.chain) } }

    private func load(_ name: String) -> Result<ServerCertificate, TLSError> {
        guard let certificate = stored[name] else {
            return .failure(TLSError("there is none; add it with `gwnode certificates add \(name) FILE...`"))
        }
        guard let key = keyring.open(certificate.key, for: StoredCertificate.sealingContext(name)) else {
            return .failure(TLSError("this node lacks its encryption key; if that is lost, add the certificate again"))
        }
        return Result { () throws(TLSError) in
            try ServerCertificate(
                chain: certificate.chain, key: try PrivateKey.read(key), name: ServerCertificate.storedPrefix + name)
        }
    }
}
