import Control
import Model
import NameServer
import Posix

/// A DNS resolver with simulated name servers and a simulated clock.
struct ResolverHarness {
    static let server = SocketAddress("10.0.0.53:53")!
    /// The server that precedes `server` if there are two.
    static let silent = SocketAddress("10.0.0.54:53")!

    var zone = Zone()
    var isDown = false
    /// Changes the zone's response to a query, and returns its delay, or nil to lose it.
    var habit: (DNSResolver.Query, inout DNSResponse) -> Nanoseconds? = { query, _ in
        query.server == silent ? nil : .milliseconds(1)
    }
    var systemAddresses: [String: [IPAddress]] = [:]
    var resolver: DNSResolver
    private(set) var now = Instant.zero + .seconds(100)
    private(set) var queries: [DNSQuestion] = []
    /// The queries for which the event loop would have a socket.
    private(set) var open: Set<UInt64> = []
    private var underway: [(arrival: Instant, id: UInt64, response: DNSResponse)] = []

    init(resolvConf: String = "", hosts: String = "", hasSilentServer: Bool = false, hasOtherSources: Bool = false) {
        var configuration = ResolvConf(parsing: Array(resolvConf.utf8))
        configuration.servers = hasSilentServer ? [Self.silent, Self.server] : [Self.server]
        configuration.hasOtherSources = hasOtherSources
        resolver = DNSResolver(servers: configuration, hosts: HostsFile(parsing: Array(hosts.utf8)))
    }

    mutating func watch(_ names: DNSName..., previous: [DNSEndpoint] = []) {
        _ = resolver.replaceNames(Dictionary(uniqueKeysWithValues: names.map { ($0, previous) }))
    }

    mutating func run(_ time: Nanoseconds) {
        let end = now + time
        while true {
            for action in resolver.turn(at: now) { perform(action) }
            let next = underway.map(\.arrival).reduce(resolver.nextDeadline, min)
            guard next <= end else { break }
            now = max(now, next)
            for (arrival, id, response) in underway where arrival <= now && open.remove(id) != nil {
                resolver.finish(id, response, at: now)
            }
            underway.removeAll { [now] in $0.arrival <= now }
        }
        now = end
    }

    /// Runs for at most a minute.
    mutating func run(until condition: (ResolverHarness) -> Bool) {
        for _ in 0..<600 where !condition(self) { run(.milliseconds(100)) }
    }

    private mutating func perform(_ action: DNSResolver.Action) {
        switch action {
        case .abandon(let id): open.remove(id)
        case .askSystem(let host): resolver.finishSystemLookup(of: host, systemAddresses[host] ?? [], at: now)
        case .send(let query):
            queries.append(query.question)
            open.insert(query.id)
            if isDown { return }
            let bytes = zone.answer(query.question.encoded(id: 1, usesEDNS: query.usesEDNS), overTCP: query.usesTCP)!
            var response = DNSResponse(bytes, to: query.question, id: 1)!
            if let delay = habit(query, &response) { underway.append((now + delay, query.id, response)) }
        }
    }

    func addresses(_ name: DNSName) -> [String] {
        (resolver.records[name]?.endpoints ?? []).map { $0.address.port == 0 ? "\($0.address.ip)" : "\($0.address)" }
    }

    func problem(_ name: DNSName) -> String? { resolver.records[name]?.problem }
}
