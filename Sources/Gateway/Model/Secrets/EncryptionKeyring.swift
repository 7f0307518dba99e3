import TLS

/// The cluster's encryption keys that one node has. There are several while the key is being replaced.
package struct EncryptionKeyring: Equatable, Sendable {
    package private(set) var keys: [UInt64: SealingKey] = [:]
    /// The ID of the key that the cluster has chosen for new values, whether or not this node has that key.
    package var currentID: UInt64?

    package init(_ keys: [SealingKey] = [], currentID: UInt64? = nil) {
        for key in keys { self.keys[key.id] = key }
        self.currentID = currentID
    }

    /// The key with which to seal new values.
    package var current: SealingKey? { currentID.flatMap { keys[$0] } }

    /// Decrypts a value. Returns nil if its key is missing, or if it was sealed for another purpose.
    package func open(_ sealed: SealedSecret, for purpose: String) -> [UInt8]? {
        keys[sealed.keyID]?.open(sealed, for: purpose)
    }
}
