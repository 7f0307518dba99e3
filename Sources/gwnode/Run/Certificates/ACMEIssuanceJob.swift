import Control
import HTTP
import Model
import Posix
import Raft
import State
import TLS

/// The leader's state for obtaining one certificate from an ACME server, including the account key and the certificate
/// key.
struct ACMEIssuanceJob {
    let managedName: ACMEManagedName
    let number: UInt64
    let term: Term
    var run: ACMEIssuanceStateMachine
    /// The URL of the ACME order, or nil until an order exists.
    var address: String?
    let accountSecret: SealedSecret
    private let secret: SealedSecret
    private let key: PrivateKey
    var isRequestInFlight = false
    var challengeDeadline: Instant?
    /// The Raft change that records this failure to obtain a certificate. It is cached so that repeated proposals are
    /// identical.
    var failureChange: ACMEStateChange.Change?

    /// Creates a job for obtaining one certificate. It resumes the ACME account and order from the replicated state, if
    /// they exist.
    init(
        _ managedName: ACMEManagedName, number: UInt64, term: Term, _ state: ReplicatedACMEState,
        _ sealingKey: SealingKey,
        challenges: [ACMEChallenge.Kind]
    ) throws(TLSError) {
        guard let directory = HTTPURL(managedName.directory) else {
            throw TLSError("not a URL: \(managedName.directory)")
        }
        try ACMETestLoopbackRestriction.check(directory)
        self.managedName = managedName
        self.number = number
        self.term = term
        let account = state.accounts[managedName.directory]
        let order = state.order.flatMap {
            $0.name == managedName.name && $0.directory == managedName.directory ? $0 : nil
        }
        let accountKey: PrivateKey
        (accountKey, accountSecret) = try Self.loadOrCreateKey(
            account?.key, sealingKey, for: ACMEAccount.sealingContext(managedName.directory))
        (key, secret) = try Self.loadOrCreateKey(
            order?.key, sealingKey, for: IssuedACMECertificate.sealingContext(managedName.name))
        // An ACME account or order from the replicated state can be reused only if its private key could be decrypted.
        let knownAccount = accountSecret == account?.key ? account?.url : nil
        address = secret == order?.key ? order?.url : nil
        let external = try managedName.settings.externalAccount.map { account throws(TLSError) in
            ACMEIssuanceStateMachine.ExternalAccount(id: account.id, key: try ACMEExternalAccountKey.read(account.key))
        }
        // Reverse the order of the ACME challenge types after each failure, because another type may succeed.
        let hasFailedOnce = (state.failures[managedName.name]?.count ?? 0) % 2 == 1
        run = ACMEIssuanceStateMachine(
            ACMEIssuanceStateMachine.Parameters(
                name: managedName.name, directory: directory, email: managedName.settings.email,
                externalAccount: external,
                challenges: hasFailedOnce ? challenges.reversed() : challenges, accountKey: accountKey, key: key),
            account: knownAccount, order: address, at: .now())
    }

    /// Decrypts the private key in `sealed`. Generates and encrypts a new key if there is none or it cannot be
    /// decrypted.
    private static func loadOrCreateKey(
        _ sealed: SealedSecret?, _ sealingKey: SealingKey, for purpose: String
    ) throws(TLSError) -> (PrivateKey, SealedSecret) {
        if let sealed, let text = sealingKey.open(sealed, for: purpose) { return (try PrivateKey.read(text), sealed) }
        let key = try PrivateKey.generate()
        return (key, try sealingKey.seal(key.pem, for: purpose))
    }

    func order(_ address: String) -> ACMEOrderRecord {
        ACMEOrderRecord(name: managedName.name, directory: managedName.directory, url: address, key: secret)
    }

    /// Validates a certificate chain from the ACME server by loading it as a listener would, and returns it in the form
    /// that is replicated to all nodes.
    func certificate(_ chain: [UInt8]) throws(TLSError) -> IssuedACMECertificate {
        let certificate = try ServerCertificate(chain: chain, key: key, name: managedName.name)
        guard certificate.names.contains(managedName.name), chain.count <= ReplicatedACMEState.Limit.chainBytes else {
            throw TLSError("the ACME server issued a certificate that is for another name or is too large")
        }
        return IssuedACMECertificate(
            directory: managedName.directory, chain: chain, key: secret,
            notBeforeSeconds: Int64(certificate.notBeforeSeconds),
            notAfterSeconds: Int64(certificate.expiry.seconds))
    }
}
