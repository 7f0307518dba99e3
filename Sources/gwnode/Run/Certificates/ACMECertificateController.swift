import Admin
import Control
import HTTP
import Model
import Posix
import Raft
import State
import Synchronization
import TLS

/// Obtains and renews ACME certificates while this node is the leader. It works on one order at a time, and replicates
/// enough state for the next leader to resume the order. Confined to the control thread.
final class ACMECertificateController {
    private static let proposalTimeout = Nanoseconds.seconds(2)
    /// The minimum interval before the same certificate change is proposed to Raft again. The first proposal may just
    /// not have been applied yet.
    private static let retryInterval = Nanoseconds.seconds(1)
    /// The time to wait for all nodes to serve an ACME challenge. A node that hangs or is down must not block all
    /// orders.
    private static let challengeTimeout = Nanoseconds.seconds(10)
    private static let requestTimeout = Nanoseconds.seconds(30)

    private let view: SharedClusterStateView
    private let reportExtension: LocalNodeReportExtension
    private let keys: EncryptionKeyController
    private let lookUp: HostResolver.LookUp
    private let propose: (ClusterStateCommand, Nanoseconds, @escaping @Sendable () -> Void) -> Void
    private let inbox: ACMEResponseInbox
    private let isProposing = ProposalInFlightFlag()
    private var configuration: GatewayConfiguration?
    private var managedNames: [ACMEManagedName] = []
    private var job: ACMEIssuanceJob?
    private var jobCount: UInt64 = 0
    private var nextProposal = Instant.zero
    private var lastChange: ACMEStateChange.Change?
    private var nextJobStart = Instant.zero

    /// Creates the controller that obtains ACME certificates.
    ///
    /// - Parameter wake: Schedules a call to `update` when the ACME server has responded. It may be called from any
    ///   thread.
    init(
        view: SharedClusterStateView, reportExtension: LocalNodeReportExtension, keys: EncryptionKeyController,
        lookUp: @escaping HostResolver.LookUp,
        propose: @escaping (ClusterStateCommand, Nanoseconds, @escaping @Sendable () -> Void) -> Void,
        wake: @escaping @Sendable () -> Void
    ) {
        self.view = view
        self.reportExtension = reportExtension
        self.keys = keys
        self.lookUp = lookUp
        self.propose = propose
        inbox = ACMEResponseInbox(wake: wake)
    }

    func adopt(_ configuration: GatewayConfiguration) {
        // Comparing many routes is slow, and without ACME no name depends on them.
        let usesACME = configuration.listeners.contains { $0.tls?.acme != nil }
        let isSame =
            self.configuration?.listeners == configuration.listeners
            && (!usesACME || self.configuration?.routes == configuration.routes)
        self.configuration = configuration
        if !isSame { managedNames = configuration.managedNames() }
    }

    /// Starts or advances the current ACME order. Call after every event and periodically.
    func update() {
        guard let view = view.current, let configuration else { return }
        keys.isNeededForACME = !managedNames.isEmpty
        // Work on certificates only as a leader whose own election entry is applied, because all entries of earlier
        // leaders are then applied too.
        guard view.raft.role == .leader, view.raft.hasQuorum, view.state.leader?.term == view.raft.term,
            let key = keys.acmeKey
        else { return job = nil }
        if job?.term != view.raft.term { job = nil }
        while !isProposing.isSet {
            if job == nil, Instant.now() >= nextJobStart { job = nextJob(view, configuration, key) }
            guard job != nil else { return removeLeftovers(view) }
            guard advance(view) else { return }
        }
    }

    private func nextJob(
        _ view: ClusterStateView, _ configuration: GatewayConfiguration, _ key: SealingKey
    ) -> ACMEIssuanceJob? {
        let (state, revision) = (view.state.certificates, view.state.revision)
        let ordered = state.order.flatMap { order in
            managedNames.first { $0.name == order.name && $0.directory == order.directory }
        }
        let resumed = ordered.flatMap { state.mayAttempt($0.name, revision, at: .now()) ? $0 : nil }
        guard let name = resumed ?? state.nextDue(of: managedNames, keyID: key.id, revision: revision, at: .now())
        else {
            return nil
        }
        jobCount += 1
        do throws(TLSError) {
            return try ACMEIssuanceJob(
                name, number: jobCount, term: view.raft.term, state, key, challenges: configuration.supportedChallenges)
        } catch {
            // Do not start on another certificate until this failure has had time to replicate.
            nextJobStart = .now() + Self.retryInterval
            _ = submit(makeFailureChange(.tlsError(error), name.name, view), view)
            return nil
        }
    }

    /// Performs the next step in obtaining the current ACME certificate. Returns false if that step has to wait.
    private func advance(_ view: ClusterStateView) -> Bool {
        guard let job else { return false }
        let (state, name) = (view.state.certificates, job.managedName.name)
        switch job.run.step {
        case .send(let request): return send(request)
        case .wait(let instant): if Instant.now() < instant { return false }
        case .storeAccount(let address):
            let account = ACMEAccount(url: address, key: job.accountSecret)
            guard state.accounts[job.managedName.directory] == account else {
                return submit(.account(directory: job.managedName.directory, account), view)
            }
        case .storeOrder(let address):
            self.job?.address = address
            let order = job.order(address)
            guard state.order == order else { return submit(.order(order), view) }
            Log.info("acme: ordered a certificate for \(name)", [.event("certificate-ordered"), .name(name)])
        case .publishChallenge(let challenge):
            var order = job.order(job.address ?? "")
            order.challenge = challenge
            guard state.order == order else { return submit(.order(order), view) }
            guard pollChallengeReadiness(challenge, view) else { return false }
        case .issued(let chain):
            if state.entries[name]?.chain == chain {
                Log.info("acme: got a certificate for \(name)", [.event("certificate-issued"), .name(name)])
                self.job = nil
                return true
            }
            do throws(TLSError) { return submit(.issued(name: name, try job.certificate(chain)), view) } catch {
                self.job?.run.abandon(.tlsError(error))
                return true
            }
        case .failed(let failure):
            let change = job.failureChange ?? makeFailureChange(failure, name, view)
            self.job?.failureChange = change
            guard case .failed(_, let record, _) = change, state.failures[name] == record else {
                return submit(change, view)
            }
            self.job = nil
            return true
        }
        self.job?.run.proceed(at: .now())
        return true
    }

    private func send(_ request: HTTPClientRequest) -> Bool {
        guard let job else { return false }
        if let result = inbox.take(job.number) {
            self.job?.isRequestInFlight = false
            self.job?.run.receive(result, at: .now())
            return true
        }
        if job.isRequestInFlight { return false }
        self.job?.isRequestInFlight = true
        let client = HTTPClient(
            caFile: job.managedName.settings.caFile, limits: HTTPClient.Limits(timeout: Self.requestTimeout),
            lookUp: lookUp)
        client.sendAsync(request) { [inbox, number = job.number] result in inbox.put(result, of: number) }
        return false
    }

    /// Returns whether all nodes serve the ACME challenge, or the timeout that the first call started has expired. The
    /// CA may contact any node, and a restarting node serves clients before it is connected to its peers.
    private func pollChallengeReadiness(_ challenge: ACMEChallenge, _ view: ClusterStateView) -> Bool {
        let now = Instant.now()
        let deadline = job?.challengeDeadline ?? now + Self.challengeTimeout
        job?.challengeDeadline = deadline
        let others = Set(view.connected + view.raft.membership.voters).subtracting([view.raft.id]).map {
            view.connected.contains($0) ? view.lastReports[$0]?.reportExtension.acmeChallengeMark : nil
        }
        return now >= deadline
            || (others + [reportExtension.current.acmeChallengeMark]).allSatisfy { $0 == challenge.fingerprint }
    }

    private func makeFailureChange(_ failure: ACMEError, _ name: String, _ view: ClusterStateView)
        -> ACMEStateChange.Change
    {
        let record = view.state.certificates.failureRecord(failure, of: name, revision: view.state.revision, at: .now())
        Log.error(
            "acme: no certificate for \(name): \(failure); \(failure.hint)",
            [.event("certificate-failed"), .name(name), .reason("\(failure)")])
        return .failed(name: name, record, endsOrder: failure.endsOrder)
    }

    private func removeLeftovers(_ view: ClusterStateView) {
        let leftovers = view.state.certificates.obsoleteNames(besides: managedNames, at: .now())
        if !leftovers.isEmpty { _ = submit(.remove(leftovers), view) }
    }

    /// Proposes a certificate change to Raft. Always returns false, meaning that the ACME order must wait until the
    /// change appears in the replicated state.
    private func submit(_ change: ACMEStateChange.Change, _ view: ClusterStateView) -> Bool {
        guard Instant.now() >= nextProposal || change != lastChange else { return false }
        (lastChange, nextProposal) = (change, .now() + Self.retryInterval)
        isProposing.set(true)
        let flag = isProposing
        let command = ClusterStateCommand.changeCertificates(ACMEStateChange(change, term: view.raft.term, at: .now()))
        propose(command, Self.proposalTimeout) { flag.set(false) }
        return false
    }
}

/// Marks a Raft proposal as in flight, so that no second one starts. The control thread sets the flag, and the thread
/// that completes the proposal clears it.
private final class ProposalInFlightFlag: Sendable {
    private let flag = Atomic(false)

    var isSet: Bool { flag.load(ordering: .acquiring) }
    func set(_ value: Bool) { flag.store(value, ordering: .releasing) }
}

/// Passes the ACME server's response from the HTTP client's thread to the control thread.
private final class ACMEResponseInbox: Sendable {
    private let response = Lock<(job: UInt64, result: Result<HTTPClientResponse, HTTPClientError>)?>(nil)
    private let wake: @Sendable () -> Void

    init(wake: @escaping @Sendable () -> Void) { self.wake = wake }

    func put(_ result: Result<HTTPClientResponse, HTTPClientError>, of job: UInt64) {
        response.withLock { $0 = (job, result) }
        wake()
    }

    /// Removes and returns the ACME server's response for the certificate job with the number `job`, or nil if none has
    /// arrived.
    func take(_ job: UInt64) -> Result<HTTPClientResponse, HTTPClientError>? {
        response.withLock { response in
            guard let stored = response, stored.job == job else { return nil }
            response = nil
            return stored.result
        }
    }
}
