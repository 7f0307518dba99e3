import Gateway
import Posix
import Raft
import TLS

/// The leader's state for obtaining one certificate from an ACME server, including the account key and the certificate
/// key.
struct CertificateJob {
    let wanted: ACMEManagedName
    let number: UInt64
    let term: Term
    var run: ACMEIssuance
    /// The URL of the ACME order, or nil until an order exists.
    var address: String?
    let accountSecret: SealedSecret
    private let secret: SealedSecret
    private let key: PrivateKey
    var isAsking = false
    var showsUntil: Instant?
    /// The change that records this job's failure in the replicated state. It is cached so that retries propose the
    /// same record.
    var end: CertificateChange.Change?

    /// Creates a job that resumes the ACME account and order from the replicated state, if they exist.
    init(
        _ wanted: ACMEManagedName, number: UInt64, term: Term, _ state: ManagedCertificates, _ sealing: SealingKey,
        challenges: [ACMEChallenge.Kind]
    ) throws(TLSError) {
        guard let directory = HTTPURL(wanted.directory) else { throw TLSError("not a URL: \(wanted.directory)") }
        try ACMERestriction.check(directory)
        self.wanted = wanted
        self.number = number
        self.term = term
        let account = state.accounts[wanted.directory]
        let order = state.order.flatMap { $0.name == wanted.name && $0.directory == wanted.directory ? $0 : nil }
        let accountKey: PrivateKey
        (accountKey, accountSecret) = try Self.key(
            account?.key, sealing, for: ACMEAccount.purpose(wanted.directory))
        (key, secret) = try Self.key(order?.key, sealing, for: ManagedCertificate.purpose(wanted.name))
        // A stored account or order can be reused only if its key could be decrypted.
        let knownAccount = accountSecret == account?.key ? account?.address : nil
        address = secret == order?.key ? order?.address : nil
        let external = try wanted.settings.externalAccount.map { account throws(TLSError) in
            ACMEIssuance.ExternalAccount(id: account.id, key: try ExternalAccountKey.read(account.key))
        }
        // Reverse the order of the challenge types after each failure, because another type may succeed.
        let hasFailedOnce = (state.failures[wanted.name]?.count ?? 0) % 2 == 1
        run = ACMEIssuance(
            ACMEIssuance.Parameters(
                name: wanted.name, directory: directory, email: wanted.settings.email, externalAccount: external,
                challenges: hasFailedOnce ? challenges.reversed() : challenges, accountKey: accountKey, key: key),
            account: knownAccount, order: address, at: .now())
    }

    /// Decrypts the stored key. Generates and encrypts a new key if there is none or it cannot be decrypted.
    private static func key(
        _ sealed: SealedSecret?, _ sealing: SealingKey, for purpose: String
    ) throws(TLSError) -> (PrivateKey, SealedSecret) {
        if let sealed, let text = sealing.open(sealed, for: purpose) { return (try PrivateKey.read(text), sealed) }
        let key = try PrivateKey.make()
        return (key, try sealing.seal(key.text, for: purpose))
    }

    func order(_ address: String) -> CertificateOrder {
        CertificateOrder(name: wanted.name, directory: wanted.directory, address: address, key: secret)
    }

    /// Validates an issued chain by loading it as a listener would, and returns the record to replicate.
    func certificate(_ chain: [UInt8]) throws(TLSError) -> ManagedCertificate {
        let certificate = try ServerCertificate(chain: chain, key: key, name: wanted.name)
        guard certificate.names.contains(wanted.name), chain.count <= ManagedCertificates.Limit.chainBytes else {
            throw TLSError("the ACME server issued a certificate that is for another name or is too large")
        }
        return ManagedCertificate(
            directory: wanted.directory, chain: chain, key: secret, startSeconds: Int64(certificate.startSeconds),
            endSeconds: Int64(certificate.end.seconds))
    }
}
