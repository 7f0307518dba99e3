import Model
import State
import TLS

/// The private key of an ACME account, in clear and sealed.
///
/// The sealed text is the key in PEM, followed by a line that names the external account that it is bound to. PEM
/// readers skip that line.
struct ACMEAccountKey {
    private static let label = "external account: "

    let key: PrivateKey
    let sealed: SealedSecret
    /// The account that the key belongs to, or nil if it has yet to be registered.
    let account: ACMEAccount?

    /// Opens the key of `stored`. Generates a key if that is impossible or it is bound to another external account.
    init(_ stored: ACMEAccount?, for managed: ACMEManagedName, _ sealingKey: SealingKey) throws(TLSError) {
        let purpose = ACMEAccount.sealingContext(managed.directory)
        let id = managed.settings.externalAccount?.id
        let line = Array("\(Self.label)\(id ?? "")\n".utf8)
        if let stored, let text = sealingKey.open(stored.key, for: purpose) {
            let binding = text.split(separator: 0x0a).first { $0.starts(with: Self.label.utf8) }
            // A binding is needed only for registration, so removing it from the settings keeps the account.
            if id == nil || binding?.elementsEqual(line.dropLast()) != false {
                (key, account) = (try PrivateKey.read(text), stored)
                sealed = binding == nil ? try sealingKey.seal(text + line, for: purpose) : stored.key
                return
            }
        }
        key = try PrivateKey.generate()
        (sealed, account) = (try sealingKey.seal(key.pem + line, for: purpose), nil)
    }
}
