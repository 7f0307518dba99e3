import HTTP
import Model
import Posix
import Raft
import Synchronization

/// Obtains the keys of JWT issuers on a dedicated thread, either directly or, in a cluster, through the leader.
package final class JWKSFetcher: Sendable {
    private enum Event: Sendable {
        case setIssuers([JWTIssuer])
        case requestKeys(JWTIssuer, SuspendedRequestHandle?)
        case fetched(JWKSCoordinator.Source, Result<[UInt8], JWTVerificationKeyError>)
        case setRole(JWKSCoordinator.Role)
        case message([UInt8], NodeID)
        case replicatedKeys(ReplicatedJWTIssuerKeys)
        case stop
    }

    private static let mailboxCapacity = 8192
    private static let maxJWKSBytes = 1 << 20
    private static let client = HTTPClient(limits: HTTPClient.Limits(timeout: .seconds(10), maxBodyBytes: maxJWKSBytes))

    private let events: Mailbox<Event>
    private let thread = Lock<Posix.Thread?>(nil)
    /// Sends an encoded `JWKSMessage` to another node. It is nil until this node joins a cluster.
    private let sender = Lock<(@Sendable (_ message: [UInt8], _ node: NodeID) -> Void)?>(nil)
    private let shareableKeys = Lock<[String: ReplicatedJWTIssuerKeys.Entry]>([:])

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
        sender.withLock { $0 = send }
        setRole(.fetcher(from: .now() + JWKSFetchSchedule.minInterval))
    }

    package func setRole(_ role: JWKSCoordinator.Role) { events.post(.setRole(role)) }
    package func handle(_ message: [UInt8], from node: NodeID) { events.post(.message(message, node)) }
    /// Installs the JWT issuers' keys from the cluster's replicated state.
    package func adopt(replicated keys: ReplicatedJWTIssuerKeys) { events.post(.replicatedKeys(keys)) }

    /// The key sets that this node has fetched and may share with other nodes, by JWKS URL.
    package var lastFetched: [String: ReplicatedJWTIssuerKeys.Entry] { shareableKeys.withLock { $0 } }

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
                    if succeeded, case .url(let url) = source {
                        shareableKeys.withLock { $0[url] = cache.shareable(source) }
                    }
                    coordinator.handleFetchResult(source, succeeded: succeeded, cache.shareable(source), at: now)
                case .setRole(let role): coordinator.setRole(role)
                case .message(let bytes, let node):
                    do throws(BinaryDecodingError) {
                        coordinator.handle(try JWKSMessage(decoding: bytes), from: node, at: now)
                    } catch {
                        Log.debug("authentication: a JWKS message from node \(node) cannot be read: \(error)")
                    }
                case .replicatedKeys(let keys):
                    for (url, entry) in keys.entries where cache.store(entry, from: .url(url)) {
                        recordCachedKeys(.url(url), cache, &coordinator)
                    }
                case .stop: return
                }
            }
            for output in coordinator.advance(at: now) {
                switch output {
                case .fetch(let source): fetch(source)
                case .store(let source, let entry): _ = cache.store(entry, from: source)
                case .send(let message, let node): sender.withLock { $0 }?(message.encoded(), node)
                case .resume(let request, let verdict): resume(request, verdict)
                }
            }
        }
    }

    /// Tells the coordinator how old the cached keys of `source` are, so that it does not fetch them needlessly.
    private func recordCachedKeys(
        _ source: JWKSCoordinator.Source, _ cache: JWKSCache, _ coordinator: inout JWKSCoordinator
    ) {
        guard let age = cache.age(of: source, at: .now()) else { return }
        coordinator.recordReplicatedKeys(source, fetchedAt: .now() - age)
    }

    private func fetch(_ source: JWKSCoordinator.Source) {
        switch source {
        case .inline: break
        case .file(let path):
            do throws(SystemError) {
                events.post(.fetched(source, .success(try readFile(path, limit: Self.maxJWKSBytes))))
            } catch { events.post(.fetched(source, .failure(JWTVerificationKeyError("\(error)")))) }
        case .url(let text):
            guard let address = HTTPURL(text) else {
                events.post(.fetched(source, .failure(JWTVerificationKeyError("\(text) is not a URL"))))
                return
            }
            Self.client.sendAsync(HTTPClientRequest(.get, address, fields: [("Accept", "application/json")])) {
                [events] response in
                let result: Result<[UInt8], JWTVerificationKeyError> =
                    switch response {
                    case .success(let response) where response.status == 200: .success(response.body)
                    case .success(let response):
                        .failure(JWTVerificationKeyError("\(text) returned \(response.status)"))
                    case .failure(let failure): .failure(JWTVerificationKeyError("\(text): \(failure)"))
                    }
                events.post(.fetched(source, result))
            }
        }
    }
}
