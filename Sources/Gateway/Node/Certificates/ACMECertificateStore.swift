import Model
import Posix
import State
import TLS

/// Decrypts the cluster's ACME certificates and tls-alpn-01 challenges into the table that listeners use. Below feature
/// level 3, a copy with encrypted keys is saved in the data directory, because releases before 0.2.0 start from that
/// copy when they have no quorum.
struct ACMECertificateStore {
    private let path: String
    private let table: ACMECertificateTable
    private var known = ReplicatedACMEState()
    private var level = FeatureLevel.released
    private var keyring = EncryptionKeyring()
    private var isUnsaved = false
    /// The names whose certificates have been issued, but cannot be used on this node.
    private(set) var unusableNames: Set<String> = []

    init(dataDirectory: String, _ table: ACMECertificateTable) {
        path = "\(dataDirectory)/last-known-certificates"
        self.table = table
    }

    /// Loads the certificates and challenges that have changed. Returns true if a certificate has.
    mutating func update(_ state: ReplicatedACMEState, at level: FeatureLevel, _ keyring: EncryptionKeyring) -> Bool {
        var changed = state.entries.changedKeys(since: known.entries)
        if !changed.isEmpty || level != self.level && !state.entries.isEmpty { isUnsaved = true }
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
        (known, self.level, self.keyring) = (state, level, keyring)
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

    mutating func saveChanges() {
        guard isUnsaved else { return }
        isUnsaved = false
        saveFile(path, level < .third ? known.encoded() : nil) { error in
            Log.warning("acme: cannot save the last known certificates: \(error)")
        }
    }
}
