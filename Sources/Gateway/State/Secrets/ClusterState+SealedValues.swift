import Model
import TLS

extension ClusterState {
    /// Visits every sealed value with the purpose that it was sealed for. Replacing, distributing and backing up the
    /// encryption key rely on this, so all state that holds a `SealedSecret` needs a line here.
    mutating func updateSealedValues(_ body: (inout SealedSecret, _ purpose: String) -> Void) {
        secrets.values.update { body(&$1.value, StoredSecret.sealingContext($0)) }
        secrets.certificates.update { body(&$1.key, StoredCertificate.sealingContext($0)) }
        previousCertificates.update { body(&$1.key, StoredCertificate.sealingContext($0)) }
        trust.updateSealedValues(body)
        certificates.updateSealedValues(body)
    }

    package var sealedValues: [(value: SealedSecret, purpose: String)] {
        var (state, values): (ClusterState, [(value: SealedSecret, purpose: String)]) = (self, [])
        state.updateSealedValues { values.append(($0, $1)) }
        return values
    }

    /// Whether a restore without the encryption key loses something. The cluster's own CA and its join tokens do not
    /// count, because a restored cluster makes new ones.
    package var hasSealedValuesBesidesCA: Bool {
        var (copy, trustValueCount): (ClusterState, Int) = (self, 0)
        copy.trust.updateSealedValues { _, _ in trustValueCount += 1 }
        return sealedValues.count > trustValueCount
    }

    /// The ID of the cluster's encryption key. Below feature level 3, only the ACME accounts reveal it.
    package var encryptionKeyID: UInt64? { secrets.keyID ?? certificates.sealingKeyID }

    private static let noCertificates = ReplicatedACMEState()

    /// The IDs of the current encryption key and of all others that a value is still sealed with.
    package var usedEncryptionKeyIDs: Set<UInt64> {
        // There may be thousands of ACME certificates, so they keep count themselves.
        var rest = self
        rest.certificates = Self.noCertificates
        return certificates.usedKeyIDs.union(
            rest.sealedValues.map(\.value.keyID) + [encryptionKeyID].compactMap(\.self))
    }

    /// Seals the next batch of values with the current key. The result is empty once `keyring` can open no value that
    /// has another key.
    package func nextResealings(_ keyring: EncryptionKeyring) throws(TLSError) -> [SecretChange.Resealing] {
        guard let key = keyring.current, key.id == secrets.keyID else { return [] }
        var resealings: [SecretChange.Resealing] = []
        for (value, purpose) in sealedValues where value.keyID != key.id {
            guard let bytes = keyring.open(value, for: purpose) else { continue }
            resealings.append(SecretChange.Resealing(old: value, new: try key.seal(bytes, for: purpose)))
            if resealings.count == ReplicatedSecrets.Limit.resealings { break }
        }
        return resealings
    }
}

extension Dictionary {
    mutating func update(_ body: (Key, inout Value) -> Void) {
        for (key, var value) in self {
            body(key, &value)
            self[key] = value
        }
    }
}
