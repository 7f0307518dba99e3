import Posix
import Raft
import Synchronization

/// Obtains the keys of JWT issuers on a dedicated thread, either directly or, in a cluster, through the leader.
package final class JWKSFetcher: Sendable {
    private enum Event: Sendable {
        case serve([JWTIssuer])
        case want(JWTIssuer, SuspendedRequest?)
        case got(JWKSCoordinator.Source, Result<[UInt8], VerificationKeyError>)
        case follow(JWKSCoordinator.Role)
        case note([UInt8], NodeID)
        case agree(IssuerKeys)
        case stop
    }

    private static let mailboxCapacity = 8192
    private static let mostBytes = 1 << 20
    private static let client = HTTPClient(limits: HTTPClient.Limits(time: .seconds(10), bodyBytes: mostBytes))

    private let events: Mailbox<Event>
    private let thread = Mutex<Posix.Thread?>(nil)
    /// Sends a message to another node. It is nil until this node joins a cluster.
    private let sender = Mutex<(@Sendable (_ note: [UInt8], _ node: NodeID) -> Void)?>(nil)
    private let read = Mutex<[String: IssuerKeys.Entry]>([:])

    init() throws(SystemError) { events = try Mailbox(capacity: Self.mailboxCapacity) }

    /// - Parameter resume: Called on the fetcher's thread with the verdict, once for each waiting request.
    func start(_ tell: @escaping @Sendable (SuspendedRequest, CredentialVerdict) -> Void) throws(SystemError) {
        let started = try Posix.Thread(name: "token-keys", stackBytes: 512 << 10) { [self] in run(tell) }
        thread.withLock { $0 = started }
    }

    /// Sets the issuers whose keys are kept up to date. Call this before publishing the routing table that uses them.
    func serve(_ issuers: some Collection<JWTIssuer>) { events.post(.serve(Array(issuers))) }

    /// Requests a fetch of the issuer's keys. Returns false if the fetcher's mailbox is full.
    ///
    /// - Parameter request: The request to resume afterwards, or nil if none is waiting.
    @discardableResult
    func want(_ issuer: JWTIssuer, for request: SuspendedRequest?) -> Bool { events.post(.want(issuer, request)) }

    /// Stops and joins the fetcher's thread. Call this only after the workers have stopped requesting keys.
    func stop() {
        guard let thread = thread.withLock({ $0.take() }) else { return }
        events.insist(on: .stop)
        thread.join()
    }


    /// Enables messages to other nodes, and delays the first fetch so that this node can learn which node fetches for
    /// the cluster.
    package func join(_ send: @escaping @Sendable (_ note: [UInt8], _ node: NodeID) -> Void) {
        sender.withLock { $0 = send }
        follow(.reader(from: .now() + JWKSFetchSchedule.pause))
    }

    package func follow(_ role: JWKSCoordinator.Role) { events.post(.follow(role)) }
    package func received(_ note: [UInt8], from node: NodeID) { events.post(.note(note, node)) }
    /// Installs the issuer keys from the cluster's replicated state.
    package func agree(on keys: IssuerKeys) { events.post(.agree(keys)) }

    /// The key sets that this node has fetched and may share with other nodes, by JWKS URL.
    package var lastRead: [String: IssuerKeys.Entry] { read.withLock { $0 } }

    private func run(_ tell: (SuspendedRequest, CredentialVerdict) -> Void) {
        var agent = JWKSCoordinator()
        var shelf = JWKSCache()
        while true {
            events.wait(until: agent.nextDeadline)
            let now = Instant.now()
            for event in events.drain() {
                switch event {
                case .serve(let issuers):
                    shelf.serve(issuers)
                    for source in agent.serve(shelf.sources) { noteKnown(source, shelf, &agent) }
                case .want(let issuer, let request):
                    shelf.add(issuer)
                    agent.want(issuer.settings.keys, for: request)
                case .got(let source, let result):
                    let isGood = shelf.take(result, from: source)
                    if isGood, case .url(let url) = source { read.withLock { $0[url] = shelf.published(source) } }
                    agent.noteRead(source, isGood: isGood, shelf.published(source), at: now)
                case .follow(let role): agent.follow(role)
                case .note(let bytes, let node):
                    do throws(BinaryDecodingError) {
                        agent.received(try JWKSMessage(decoding: bytes), from: node, at: now)
                    } catch {
                        Log.debug("authentication: a JWKS message from node \(node) can not be read: \(error)")
                    }
                case .agree(let keys):
                    for (url, entry) in keys.entries where shelf.take(entry, from: .url(url)) {
                        noteKnown(.url(url), shelf, &agent)
                    }
                case .stop: return
                }
            }
            for output in agent.turn(at: now) {
                switch output {
                case .read(let source): fetch(source)
                case .take(let source, let entry): _ = shelf.take(entry, from: source)
                case .send(let note, let node): sender.withLock { $0 }?(note.encoded(), node)
                case .tell(let request, let verdict): tell(request, verdict)
                }
            }
        }
    }

    /// Tells the coordinator how old the cached keys of `source` are, so that it does not fetch them needlessly.
    private func noteKnown(_ source: JWKSCoordinator.Source, _ shelf: JWKSCache, _ agent: inout JWKSCoordinator) {
        guard let age = shelf.age(of: source, at: .now()) else { return }
        agent.noteAgreed(source, readAt: .now() - age)
    }

    private func fetch(_ source: JWKSCoordinator.Source) {
        switch source {
        case .text: break
        case .file(let path):
            do throws(SystemError) {
                events.post(.got(source, .success(try readFile(path, limit: Self.mostBytes))))
            } catch { events.post(.got(source, .failure(VerificationKeyError("\(error)")))) }
        case .url(let text):
            guard let address = HTTPURL(text) else {
                events.post(.got(source, .failure(VerificationKeyError("\(text) is not a URL"))))
                return
            }
            Self.client.begin(HTTPClientRequest(.get, address, fields: [("Accept", "application/json")])) { [events] answer in
                let result: Result<[UInt8], VerificationKeyError> =
                    switch answer {
                    case .success(let answer) where answer.status == 200: .success(answer.body)
                    case .success(let answer): .failure(VerificationKeyError("\(text) returned \(answer.status)"))
                    case .failure(let failure): .failure(VerificationKeyError("\(text): \(failure)"))
                    }
                events.post(.got(source, result))
            }
        }
    }
}
