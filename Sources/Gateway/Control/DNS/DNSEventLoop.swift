import Glibc
import Model
import Posix
import TLS

/// The sources of this node's DNS configuration: explicit name servers, resolv.conf and the hosts file.
package struct DNSConfigurationSources: Sendable {
    /// The name servers that override those in resolv.conf. If the list is empty, resolv.conf applies.
    package var servers: [SocketAddress]
    package var resolverFile: String
    package var hostsFile: String

    package init(
        servers: [SocketAddress] = [], resolverFile: String = "/etc/resolv.conf", hostsFile: String = "/etc/hosts"
    ) {
        self.servers = servers
        self.resolverFile = resolverFile
        self.hostsFile = hostsFile
    }

    func read() -> (ResolvConf, HostsFile) {
        var resolvConf = ResolvConf(parsing: (try? readFile(resolverFile, limit: ResolvConf.Limit.bytes)) ?? [])
        if !servers.isEmpty { resolvConf.servers = servers }
        return (resolvConf, HostsFile(parsing: (try? readFile(hostsFile, limit: HostsFile.maxFileBytes)) ?? []))
    }

    fileprivate var fingerprints: [FileFingerprint] { [resolverFile, hostsFile].map(FileFingerprint.init) }
}

/// The event loop that performs the queries of a `DNSResolver`. It is confined to one thread and never blocks on an
/// individual name server.
final class DNSEventLoop {
    private static let timerToken = UInt64.max
    /// The poller token of the wake-up descriptor. Query IDs start at 1, so they cannot collide with it.
    private static let wakeToken: UInt64 = 0
    private static let fileCheckInterval = Nanoseconds.seconds(1)

    private let sources: DNSConfigurationSources
    private var fingerprints: [FileFingerprint]
    private var nextFileCheck: Instant
    private let poller: Poller
    private let timer: TimerDescriptor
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
        try poller.add(timer.raw, .read, token: Self.timerToken)
    }

    /// Adds a wake-up descriptor to the DNS event loop, so that `wait` also returns when it becomes readable.
    func watch(_ descriptor: Int32) throws(SystemError) {
        try poller.add(descriptor, .read, token: Self.wakeToken)
    }

    func replaceNames(_ names: [DNSName: [DNSEndpoint]]) { perform(resolver.replaceNames(names)) }

    func expedite(_ names: Set<DNSName>) { resolver.expedite(names) }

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
            }
        }
    }

    private func start(_ query: DNSResolver.Query) {
        do throws(DNSExchange.Failure) {
            let exchange = try DNSExchange.asking(
                query.question, of: query.server, usesTCP: query.usesTCP, usesEDNS: false)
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
