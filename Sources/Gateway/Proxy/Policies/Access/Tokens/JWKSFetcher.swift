import Model
import Posix
import Raft
import Synchronization

/// Obtains the keys of JWT issuers on a dedicated thread, either directly or, in a cluster, through the leader.
package final class JWKSFetcher: Sendable {
    private enum Event: Sendable {
        case setIssuers([JWTIssuer])
        case requestKeys(JWTIssuer, SuspendedRequestHandle?)
        case fetched(JWKSCoordinator.Source, Result<[UInt8], IssuerError>)
        case setRole(JWKSCoordinator.Role)
        case message([UInt8], NodeID)
        case replicatedKeys(ReplicatedJWTIssuerKeys)
        case stop
    }

    private struct OwnFetches {
        var entries: [String: ReplicatedJWTIssuerKeys.Entry] = [:]
        var comparedWith = ReplicatedJWTIssuerKeys()
    }

    private static let mailboxCapacity = 8192

    private let events: Mailbox<Event>
    private let thread = Lock<Posix.Thread?>(nil)
    /// Sends an encoded `JWKSMessage` to another node. It is nil until this node joins a cluster.
    private let sender = Lock<Callback<@Sendable (_ message: [UInt8], _ node: NodeID) -> Void>?>(nil)
    private let ownFetches = Lock(OwnFetches())
    private let currentFailures = Lock<[JWKSFailure]>([])

    init() throws(SystemError) { events = try Mailbox(capacity: Self.mailboxCapacity) }

    /// Starts the thread that fetches JWT key sets.
    ///
    /// - Parameter resume: Called on that thread with the verdict, once for each waiting request.
    func start(_ resume: @escaping @Sendable (SuspendedRequestHandle, CredentialVerdict) -> Void) throws(SystemError) {
        let started = try Posix.Thread(name: "token-keys", stackBytes: 512 << 10) { [self] in run(resume) }
        thread.withLock { $0 = started }
    }

    /// Sets the JWT issuers whose keys are kept up to date. Call this before publishing the routing table that uses
    /// them.
    func setIssuers(_ issuers: some Collection<JWTIssuer>) { events.post(.setIssuers(Array(issuers))) }

    /// Requests a fetch of the issuer's keys. Returns false if the fetcher's mailbox is full.
    ///
    /// - Parameter request: The request to resume afterwards, or nil if none is waiting.
    @discardableResult
    func requestKeys(_ issuer: JWTIssuer, for request: SuspendedRequestHandle?) -> Bool {
        events.post(.requestKeys(issuer, request))
    }

    /// Stops and joins the fetcher's thread. Call this only after the workers have stopped requesting keys.
    func stop() {
        guard let thread = thread.withLock({ $0.take() }) else { return }
        events.post(blocking: .stop)
        thread.join()
    }

    /// Lets this node exchange JWT key sets with other nodes, and delays the first JWKS fetch so that it can learn
    /// which node fetches for the cluster.
    package func joinCluster(_ send: @escaping @Sendable (_ message: [UInt8], _ node: NodeID) -> Void) {
        sender.withLock { $0 = Callback(send) }
        setRole(.fetcher(from: .now() + JWKSFetchSchedule.minInterval))
    }

    package func setRole(_ role: JWKSCoordinator.Role) { events.post(.setRole(role)) }
    package func handle(_ message: [UInt8], from node: NodeID) { events.post(.message(message, node)) }
    /// Installs the JWT issuers' keys from the cluster's replicated state.
    package func adopt(replicated keys: ReplicatedJWTIssuerKeys) { events.post(.replicatedKeys(keys)) }

    /// Returns the key sets that this node has fetched and that `replicated` does not supersede, by JWKS URL. There are
    /// none until the fetcher has adopted `replicated`.
    package func fetched(since replicated: ReplicatedJWTIssuerKeys) -> [String: ReplicatedJWTIssuerKeys.Entry] {
        ownFetches.withLock { $0.comparedWith == replicated ? $0.entries : [:] }
    }

    /// The issuers whose keys this node cannot read or use.
    package var failures: [JWKSFailure] { currentFailures.withLock { $0 } }

    private func run(_ resume: (SuspendedRequestHandle, CredentialVerdict) -> Void) {
        var coordinator = JWKSCoordinator()
        var cache = JWKSCache()
        while true {
            events.wait(until: coordinator.nextDeadline)
            let now = Instant.now()
            for event in events.drain() {
                switch event {
                case .setIssuers(let issuers):
                    cache.setIssuers(issuers)
                    for source in coordinator.setSources(cache.sources) {
                        recordCachedKeys(source, cache, &coordinator)
                    }
                case .requestKeys(let issuer, let request):
                    cache.add(issuer)
                    coordinator.requestKeys(issuer.settings.keys, for: request)
                case .fetched(let source, let result):
                    let succeeded = cache.store(result, from: source)
                    coordinator.handleFetchResult(source, succeeded: succeeded, cache.shareable(source), at: now)
                case .setRole(let role):
                    coordinator.setRole(role)
                    // The leader fetches and reports from now on, so nothing here would end these failures.
                    if case .follower = role { cache.forgetFailuresOfURLs() }
                case .message(let bytes, let node):
                    do throws(BinaryDecodingError) {
                        coordinator.handle(try JWKSMessage(decoding: bytes), from: node, at: now)
                    } catch {
                        Log.debug("authentication: a JWKS message from node \(node) cannot be read: \(error)")
                    }
                case .replicatedKeys(let keys):
                    let update = cache.adopt(keys, at: .now())
                    for source in update.installed { recordCachedKeys(source, cache, &coordinator) }
                    for source in update.conflicting { coordinator.requestKeys(source, for: nil) }
                case .stop: return
                }
            }
            for output in coordinator.advance(at: now) {
                switch output {
                case .fetch(let source): fetch(source, authority: cache.authority(of: source))
                case .store(let source, let entry, let isFresh):
                    cache.store(entry, from: source, isFresh: isFresh, at: .now())
                case .send(let message, let node): sender.withLock { $0 }?.call(message.encoded(), node)
                case .resume(let request, let verdict): resume(request, verdict)
                }
            }
            let fetches = OwnFetches(entries: cache.ownFetches, comparedWith: cache.replicated)
            ownFetches.withLock { $0 = fetches }
            currentFailures.withLock { [failures = cache.failures(at: .now())] in $0 = failures }
        }
    }

    /// Tells the coordinator how old the cached keys of `source` are, so that it does not fetch them needlessly.
    private func recordCachedKeys(
        _ source: JWKSCoordinator.Source, _ cache: JWKSCache, _ coordinator: inout JWKSCoordinator
    ) {
        guard let age = cache.age(of: source, at: .now()) else { return }
        coordinator.recordReplicatedKeys(source, fetchedAt: .now() - age)
    }

    private func fetch(_ source: JWKSCoordinator.Source, authority: String?) {
        do throws(SystemError) {
            switch source {
            case .inline: break
            case .file(let path):
                let bytes = try FileDeadline.enforce { () throws(SystemError) in
                    try readFile(path, limit: IssuerClient.maxBodyBytes)
                }
                events.post(.fetched(source, .success(bytes)))
            case .url(let url):
                let thread = try Posix.Thread(name: "issuer", stackBytes: 512 << 10) { [events] in
                    let client = IssuerClient(authority: authority)
                    events.post(.fetched(source, Result { () throws(IssuerError) in try client.keys(at: url) }))
                }
                thread.detach()
            }
        } catch { events.post(.fetched(source, .failure(IssuerError("\(error)")))) }
    }
}
