import Model
import Posix
import State
import TLS

/// The cluster's ACME certificates, decrypted and ready to serve. A copy with encrypted keys is saved in the data
/// directory, because releases before 0.2.0 start from that copy when they have no quorum.
struct ACMECertificateStore {
    private let path: String
    private var known = ReplicatedACMEState()
    private var keyring = EncryptionKeyring()
    private var isUnsaved = false
    /// The certificates that this node could decrypt and load, by host name. Each certificate has exactly one name.
    private(set) var usable: [String: ServerCertificate] = [:]
    private(set) var challenge: ACMEChallengeCertificate?

    init(dataDirectory: String) { path = "\(dataDirectory)/last-known-certificates" }

    /// Loads the ACME certificates from the replicated state, decrypting their private keys. Returns true if
    /// the certificates or the ACME challenge to serve may have changed.
    mutating func update(_ state: ReplicatedACMEState, _ keyring: EncryptionKeyring) -> Bool {
        guard state != known || keyring != self.keyring else { return false }
        let isNew = state.entries != known.entries
        let hasChanged = isNew || keyring != self.keyring || state.order?.challenge != known.order?.challenge
        apply(state, keyring)
        if isNew { isUnsaved = true }
        return hasChanged
    }

    private mutating func apply(_ state: ReplicatedACMEState, _ keyring: EncryptionKeyring) {
        let previous = (entries: known.entries, keyring: self.keyring, challenge: known.order?.challenge)
        (known, self.keyring) = (state, keyring)
        var next: [String: ServerCertificate] = [:]
        for (name, entry) in state.entries {
            next[name] =
                previous.entries[name] == entry && previous.keyring == keyring
                ? usable[name] : Self.read(entry, name, keyring)
        }
        usable = next
        if state.order?.challenge != previous.challenge { challenge = Self.challenge(of: state.order) }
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

    private static func challenge(of order: ACMEOrderRecord?) -> ACMEChallengeCertificate? {
        guard let order, let challenge = order.challenge, challenge.kind == .tls else { return nil }
        do throws(TLSError) {
            return try ACMEChallengeCertificate(name: order.name, keyAuthorization: challenge.keyAuthorization)
        } catch {
            Log.error("acme: cannot create the TLS-ALPN-01 challenge certificate: \(error)")
            return nil
        }
    }

    mutating func saveChanges() {
        guard isUnsaved else { return }
        isUnsaved = false
        do throws(SystemError) { try replaceFile(path, with: known.encoded()) } catch {
            Log.warning("acme: cannot save the last known certificates: \(error)")
        }
    }
}
