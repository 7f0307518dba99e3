import HTTP
import Model
import Posix
import Raft
import State
import TLS

/// One attempt of the leader to obtain a certificate.
struct ACMEIssuanceJob {
    /// Backdating beyond this is not corrected, which also bounds the effect of a wrong clock on the renewal time.
    private static let maxBackdatingSeconds: Int64 = 86_400

    let managed: ACMEManagedName
    let startedAt: Instant
    let earlierFailures: UInt32
    let accountKey: ACMEAccountKey
    /// Whether the job registers or updates the account, and has not finished that yet.
    var isConfirmingAccount: Bool
    var run: ACMEIssuanceStateMachine
    /// The URL of the ACME order, or nil until an order exists.
    var orderURL: String?
    /// The number under which the job's new order is counted, or nil until it is.
    var orderNumber: UInt64?
    var readiness: ACMEChallengeReadiness?
    var publication: ACMEDNSPublication?
    /// The certificate that has arrived. It is kept so that repeated proposals are identical.
    var certificate: IssuedACMECertificate?
    private let key: PrivateKey
    private let sealedKey: SealedSecret

    /// - Parameters:
    ///   - order: The order to resume. It is ignored unless its key and that of its account can be decrypted.
    ///   - externalKey: The key for external account binding, if the account has to be registered with one.
    init(
        _ managed: ACMEManagedName, _ accountKey: ACMEAccountKey, updatesAccount: Bool, externalKey: [UInt8]?,
        order: ACMEOrderRecord?, challenges: [ACMEChallenge.Kind], _ sealingKey: SealingKey, _ inputs: ACMEInputs
    ) throws(TLSError) {
        guard let directory = HTTPURL(managed.directory) else { throw TLSError("not a URL: \(managed.directory)") }
        (self.managed, self.accountKey, startedAt) = (managed, accountKey, inputs.now)
        earlierFailures = inputs.state.failures[managed.name]?.count ?? 0
        isConfirmingAccount = updatesAccount || accountKey.account == nil
        let purpose = IssuedACMECertificate.sealingContext(managed.name)
        if accountKey.account != nil, let order, let text = sealingKey.open(order.key, for: purpose) {
            (key, sealedKey, orderURL) = (try PrivateKey.read(text), order.key, order.url)
        } else {
            key = try PrivateKey.generate()
            sealedKey = try sealingKey.seal(key.pem, for: purpose)
        }
        // Reverse the order of the ACME challenge types after each failure, because another type may succeed.
        let isAlternate = earlierFailures % 2 == 1
        let kinds = managed.settings.dns != nil ? [.dns] : isAlternate ? challenges.reversed() : challenges
        var parameters = ACMEIssuanceStateMachine.Parameters(
            identifiers: managed.identifiers, directory: directory, email: managed.settings.email, challenges: kinds,
            accountKey: accountKey.key, key: key)
        if let id = managed.settings.externalAccount?.id, let externalKey {
            parameters.externalAccount = .init(id: id, key: externalKey)
        }
        // Every other attempt omits `replaces`, because a server's error need not reveal that this is its cause.
        if !isAlternate, let previous = inputs.state.entries[managed.name], previous.directory == managed.directory {
            parameters.replaces = previous.renewalIdentifier
        }
        (parameters.profile, parameters.updatesAccount) = (managed.settings.profile, updatesAccount)
        run = ACMEIssuanceStateMachine(parameters, account: accountKey.account?.url, order: orderURL, at: inputs.now)
    }

    func order(showing challenge: ACMEChallenge? = nil) -> ACMEOrderRecord? {
        guard let orderURL else { return nil }
        var order = ACMEOrderRecord(
            name: managed.name, directory: managed.directory, url: orderURL, key: sealedKey, challenge: challenge)
        order.options = managed.options
        return order
    }

    /// Validates a certificate chain from the ACME server by loading it as a listener would, and sets `certificate`.
    /// Returns a warning if it is dated back by most of its lifetime.
    mutating func accept(_ chain: [UInt8], at now: WallTime) throws(TLSError) -> String? {
        guard chain.count <= ReplicatedACMEState.Limit.chainBytes else { throw TLSError("it has \(chain.count) bytes") }
        let loaded = try ServerCertificate(chain: chain, key: key, name: managed.name)
        if let missing = managed.identifiers.first(where: { !loaded.names.contains($0) }) {
            throw TLSError("it does not cover \(missing)")
        }
        var entry = IssuedACMECertificate(
            directory: managed.directory, chain: chain, key: sealedKey,
            notBeforeSeconds: Int64(loaded.notBeforeSeconds), notAfterSeconds: Int64(loaded.expiry.seconds))
        entry.options = managed.options
        let (arrival, isMostlyPast) = (now.secondsSince1970, entry.renewalSeconds <= now.secondsSince1970)
        if entry.notBeforeSeconds < arrival, arrival < entry.notAfterSeconds {
            entry.notBeforeSeconds = min(arrival, entry.notBeforeSeconds + Self.maxBackdatingSeconds)
        }
        certificate = entry
        guard isMostlyPast, entry.renewalSeconds > arrival else { return nil }
        return "the new certificate for \(managed.name) has only \(entry.notAfterSeconds - arrival) s of its lifetime "
            + "left; check this node's clock and the CA's certificate lifetime"
    }
}

/// Waits until all nodes serve an http-01 or tls-alpn-01 challenge. The CA may contact any node, and a restarting node
/// serves clients before it is connected to its peers.
struct ACMEChallengeReadiness {
    /// A node that hangs or is down must not block all orders.
    private static let timeout = Nanoseconds.seconds(10)

    private let deadline: Instant
    /// The marks of all sets of challenges that have included this one. Other orders keep changing the set.
    private var marks: Set<UInt64> = []
    private var confirmed: Set<NodeID> = []

    init(at now: Instant) { deadline = now + Self.timeout }

    /// Call only while the replicated state has the challenge.
    mutating func isReady(_ inputs: ACMEInputs) -> Bool {
        marks.insert(inputs.state.challengeMark)
        for case (let node, let mark?) in inputs.challengeMarks where marks.contains(mark) { confirmed.insert(node) }
        for case (let node, nil) in inputs.challengeMarks { confirmed.remove(node) }
        return inputs.now >= deadline || inputs.challengeMarks.keys.allSatisfy(confirmed.contains)
    }
}
