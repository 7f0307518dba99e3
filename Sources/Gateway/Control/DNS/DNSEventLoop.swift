import Model
import Posix
import Synchronization
import TLS

/// The event loop that performs the queries of a `DNSResolver`. It is confined to one thread and never blocks on an
/// individual name server.
final class DNSEventLoop {
    private static let timerToken = UInt64.max
    private static let systemToken = UInt64.max - 1
    /// The number of threads in this process that wait for the C library, which cannot be interrupted.
    private static let systemThreads = Atomic(0)
    private static let maxSystemThreads = 64
    /// The poller token of the wake-up descriptor. Query IDs start at 1, so they cannot collide with it.
    private static let wakeToken: UInt64 = 0
    private static let fileCheckInterval = Nanoseconds.seconds(1)

    private let sources: DNSConfigurationSources
    private var fingerprints: [FileFingerprint]
    private var nextFileCheck: Instant
    private let poller: Poller
    private let timer: TimerDescriptor
    private let systemAnswers: Mailbox<(host: String, found: [IPAddress])>
    private(set) var resolver: DNSResolver
    private var exchanges: [UInt64: (exchange: DNSExchange, question: DNSQuestion)] = [:]

    init(_ sources: DNSConfigurationSources) throws(SystemError) {
        self.sources = sources
        fingerprints = sources.fingerprints
        nextFileCheck = .now() + Self.fileCheckInterval
        let (servers, hosts) = sources.read()
        resolver = DNSResolver(servers: servers, hosts: hosts)
        poller = try Poller()
        timer = try TimerDescriptor()
        systemAnswers = try Mailbox(capacity: 2 * Self.maxSystemThreads)
        try poller.add(timer.raw, .read, token: Self.timerToken)
        try poller.add(systemAnswers.descriptor, .read, token: Self.systemToken)
    }

    /// Adds a wake-up descriptor to the DNS event loop, so that `wait` also returns when it becomes readable.
    func watch(_ descriptor: Int32) throws(SystemError) {
        try poller.add(descriptor, .read, token: Self.wakeToken)
    }

    func replaceNames(_ names: [DNSName: [DNSEndpoint]]) { perform(resolver.replaceNames(names)) }

    func expedite(_ names: [DNSName: DNSNameHealth]) { resolver.expedite(names) }

    /// Reloads resolv.conf and the hosts file if a periodic check finds them changed, and sends the DNS queries that
    /// are due.
    func reloadFilesAndSendQueries() {
        let now = Instant.now()
        if now >= nextFileCheck { refreshFiles(at: now) }
        perform(resolver.turn(at: now))
    }

    /// Blocks until a query's socket is ready or the resolver's next deadline arrives, and handles the events.
    func wait() throws(SystemError) {
        timer.arm(at: resolver.nextDeadline)
        for index in 0..<(try poller.wait(timeoutMilliseconds: -1)) {
            switch poller.event(index).token {
            case Self.wakeToken: break
            case Self.timerToken: timer.clear()
            case Self.systemToken:
                for (host, found) in systemAnswers.drain() { resolver.finishSystemLookup(of: host, found, at: .now()) }
            case let id: advance(id)
            }
        }
    }

    private func refreshFiles(at now: Instant) {
        nextFileCheck = now + Self.fileCheckInterval
        let current = sources.fingerprints
        if current == fingerprints { return }
        fingerprints = current
        let (servers, hosts) = sources.read()
        resolver.replaceFiles(servers, hosts)
    }

    private func perform(_ actions: [DNSResolver.Action]) {
        for action in actions {
            switch action {
            case .abandon(let id): exchanges[id] = nil
            case .send(let query): start(query)
            case .askSystem(let host): askSystem(for: host)
            }
        }
    }

    private func askSystem(for host: String) {
        if Self.systemThreads.add(1, ordering: .relaxed).newValue <= Self.maxSystemThreads {
            let thread = try? Thread(name: "resolver", stackBytes: 512 << 10) { [systemAnswers] in
                systemAnswers.post((host, HostResolver.system(host).found))
                Self.systemThreads.subtract(1, ordering: .relaxed)
            }
            if let thread { return thread.detach() }
        }
        Self.systemThreads.subtract(1, ordering: .relaxed)
        systemAnswers.post((host, []))
    }

    private func start(_ query: DNSResolver.Query) {
        do throws(DNSExchange.Failure) {
            let exchange = try DNSExchange.asking(
                query.question, of: query.server, usesTCP: query.usesTCP, usesEDNS: query.usesEDNS)
            do throws(SystemError) { try poller.add(exchange.descriptor, exchange.interest, token: query.id) } catch {
                throw DNSExchange.Failure(code: error.code)
            }
            exchanges[query.id] = (exchange, query.question)
        } catch {
            resolver.fail(query.id, error.description, at: .now())
        }
    }

    private func advance(_ id: UInt64) {
        guard let (exchange, question) = exchanges[id] else { return }
        let interest = exchange.interest
        do throws(DNSExchange.Failure) {
            if let message = try exchange.advance() {
                exchanges[id] = nil
                resolver.finish(id, DNSResponse(message, to: question), at: .now())
            } else if exchange.interest != interest {
                try? poller.modify(exchange.descriptor, exchange.interest, token: id)
            }
        } catch {
            exchanges[id] = nil
            resolver.fail(id, error.description, at: .now())
        }
    }
}
