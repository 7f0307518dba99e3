import Model
import Posix
import State
import TLS

/// Decrypts the cluster's ACME certificates and tls-alpn-01 challenges into the table that listeners use.
struct ACMECertificateStore {
    private let table: ACMECertificateTable
    private var known = ReplicatedACMEState()
    private var keyring = EncryptionKeyring()
    /// The names whose certificates have been issued, but cannot be used on this node.
    private(set) var unusableNames: Set<String> = []

    init(dataDirectory: String, _ table: ACMECertificateTable) {
        self.table = table
        // An old data directory may have this copy of the sealed keys, which no rotation would ever replace.
        saveFile("\(dataDirectory)/last-known-certificates", nil) { error in Log.warning("acme: \(error)") }
    }

    /// Loads the certificates and challenges that have changed. Returns true if a certificate has.
    mutating func update(_ state: ReplicatedACMEState, _ keyring: EncryptionKeyring) -> Bool {
        var changed = state.entries.changedKeys(since: known.entries)
        if keyring != self.keyring {
            changed += state.entries.filter { name, entry in
                known.entries[name] == entry && keyring.keys[entry.key.keyID] != self.keyring.keys[entry.key.keyID]
            }.map(\.key)
        }
        for name in changed {
            let certificate: ServerCertificate? = state.entries[name].flatMap { Self.read($0, name, keyring) }
            table.setCertificate(certificate, of: name)
            if certificate == nil, state.entries[name] != nil {
                unusableNames.insert(name)
            } else {
                unusableNames.remove(name)
            }
        }
        for name in Set(state.challenges.keys).union(known.challenges.keys)
        where state.challenges[name] != known.challenges[name] {
            table.setChallenge(state.challenges[name].flatMap { Self.certificate(for: $0, name) }, of: name)
        }
        (known, self.keyring) = (state, keyring)
        return !changed.isEmpty
    }

    private static func read(_ entry: IssuedACMECertificate, _ name: String, _ keyring: EncryptionKeyring)
        -> ServerCertificate?
    {
        // Skip the certificate if its private key cannot be decrypted. This is not logged here, because
        // `EncryptionKeyController` reports a missing encryption key.
        guard let text = keyring.open(entry.key, for: IssuedACMECertificate.sealingContext(name)) else { return nil }
        do throws(TLSError) {
            return try ServerCertificate(chain: entry.chain, key: try PrivateKey.read(text), name: name)
        } catch {
            Log.error("acme: cannot use the certificate for \(name): \(error)")
            return nil
        }
    }

    private static func certificate(for challenge: ACMEChallenge, _ name: String) -> ACMEChallengeCertificate? {
        guard challenge.kind == .tls else { return nil }
        do throws(TLSError) {
            return try ACMEChallengeCertificate(name: name, keyAuthorization: challenge.keyAuthorization)
        } catch {
            Log.error("acme: cannot create the TLS-ALPN-01 challenge certificate: \(error)")
            return nil
        }
    }
}
