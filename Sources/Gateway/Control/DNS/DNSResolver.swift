import Model
import Posix

/// Schedules DNS queries across the name servers and interprets the responses. This is a pure state machine: it takes
/// the time and responses, and returns the queries to send or abandon.
package struct DNSResolver: Sendable {
    package struct Query: Sendable {
        package var id: UInt64
        package var question: DNSQuestion
        package var server: SocketAddress
        /// Whether to send the query over TCP, because the UDP response was truncated.
        package var usesTCP: Bool
    }

    package enum Action: Sendable {
        case send(Query)
        /// Cancel the query with this ID and discard its response.
        case abandon(UInt64)
    }

    /// The maximum number of DNS queries in flight. Further queries are queued.
    package static let maximumQueries = 64
    /// The bounds, in seconds, to which DNS record TTLs are clamped. The upper bound is low because container name
    /// servers give a TTL of ten minutes to addresses that disappear within a minute.
    private static let ttlBounds = (shortest: UInt32(1), longest: UInt32(10))
    /// The delay before retrying a failed lookup: `later` if the name has known endpoints, and `first` if it has none,
    /// because its backends may just be starting.
    private static let retryDelays = (later: Nanoseconds.seconds(2), first: Nanoseconds.seconds(1))
    /// The DNS query timeouts for the first and the second pass through the list of name servers. A server is retried
    /// after all the others, by which time it may have the answer.
    private static let queryTimeouts: [Nanoseconds] = [.seconds(1), .seconds(3)]

    private struct Entry: Sendable {
        var record: DNSCacheEntry
        var lookup: DNSLookup?
        var startedAt = Instant.zero
        var nextLookup = Instant.zero
    }

    private struct Attempt: Sendable {
        var name: DNSName
        var question: DNSQuestion
        /// The number of failed attempts at this DNS question, which selects the next name server and the timeout.
        var failures = 0
        var usesTCP = false
        var deadline = Instant.distantFuture
        var server: SocketAddress?
    }

    private var servers: ResolvConf
    private var hosts: HostsFile
    private var entries: [DNSName: Entry] = [:]
    private var expedited: Set<DNSName> = []
    private var queued: [Attempt] = []
    private var running: [UInt64: Attempt] = [:]
    private var lastID: UInt64 = 0
    /// A counter that increases whenever the endpoints or the lookup error of a DNS name change, so that callers can
    /// detect new results.
    package private(set) var revision: UInt64 = 0

    package init(servers: ResolvConf, hosts: HostsFile = HostsFile()) {
        self.servers = servers
        self.hosts = hosts
    }

    package var records: [DNSName: DNSCacheEntry] { entries.mapValues(\.record) }

    /// The time at which `turn` must next be called to send a DNS query or to time one out.
    package var nextDeadline: Instant {
        if !queued.isEmpty, running.count < Self.maximumQueries { return .zero }
        let starts = entries.values.lazy.filter { $0.lookup == nil }.map(\.nextLookup)
        return running.values.lazy.map(\.deadline).reduce(starts.min() ?? .distantFuture, min)
    }

    /// Replaces the set of names to resolve. A new name starts with the given endpoints, and a name that is already
    /// tracked keeps its current state.
    package mutating func replaceNames(_ names: [DNSName: [DNSEndpoint]]) -> [Action] {
        entries = Dictionary(
            uniqueKeysWithValues: names.map { name, endpoints in
                (name, entries[name] ?? Entry(record: DNSCacheEntry(endpoints)))
            })
        revision += 1
        queued.removeAll { names[$0.name] == nil }
        let obsolete = running.filter { names[$0.value.name] == nil }.keys.sorted()
        for id in obsolete { running[id] = nil }
        return obsolete.map { .abandon($0) }
    }

    /// Sets the DNS names that have failing backends. These are resolved again at the minimum TTL, so that a changed
    /// address is noticed sooner.
    package mutating func expedite(_ names: Set<DNSName>) {
        expedited = names
        for name in names {
            guard let entry = entries[name] else { continue }
            entries[name]?.nextLookup = min(
                entry.nextLookup, entry.startedAt + .seconds(UInt64(Self.ttlBounds.shortest)))
        }
    }

    /// Switches to a changed resolv.conf and hosts file, and schedules an immediate lookup of every name. Lookups in
    /// progress keep the search domains and hosts that they started with.
    package mutating func replaceFiles(_ servers: ResolvConf, _ hosts: HostsFile) {
        (self.servers, self.hosts) = (servers, hosts)
        for name in entries.keys { entries[name]?.nextLookup = .zero }
    }

    /// Abandons the queries that have timed out and starts the lookups that are due.
    package mutating func turn(at now: Instant) -> [Action] {
        var actions: [Action] = []
        for (id, attempt) in running.filter({ $0.value.deadline <= now }).sorted(by: { $0.key < $1.key }) {
            running[id] = nil
            actions.append(.abandon(id))
            fail(attempt, "no answer", at: now)
        }
        for (name, entry) in entries where entry.lookup == nil && entry.nextLookup <= now {
            var lookup = DNSLookup(name, search: servers.search, hosts: hosts)
            let questions = lookup.takeQuestions()
            entries[name]?.startedAt = now
            entries[name]?.lookup = lookup
            queued += questions.map { Attempt(name: name, question: $0) }
            finishLookupIfDone(name, at: now)
        }
        while running.count < Self.maximumQueries, !queued.isEmpty {
            var attempt = queued.removeFirst()
            let server = servers.servers[attempt.failures % servers.servers.count]
            attempt.server = server
            attempt.deadline =
                now + Self.queryTimeouts[min(attempt.failures / servers.servers.count, Self.queryTimeouts.count - 1)]
            lastID += 1
            running[lastID] = attempt
            actions.append(
                .send(Query(id: lastID, question: attempt.question, server: server, usesTCP: attempt.usesTCP)))
        }
        return actions
    }

    /// Handles the response to a query. A response to an abandoned query is ignored.
    package mutating func finish(_ id: UInt64, _ response: DNSResponse, at now: Instant) {
        guard var attempt = running.removeValue(forKey: id) else { return }
        switch response {
        case .found(let answer): deliver(.found(answer), to: attempt, at: now)
        case .noRecords(let nameExists): deliver(.noRecords(nameExists: nameExists), to: attempt, at: now)
        case .truncated where !attempt.usesTCP:
            attempt.usesTCP = true
            queued.insert(attempt, at: 0)
        case .truncated, .malformed: fail(attempt, "invalid answer", at: now)
        case .serverError(let code): fail(attempt, Self.errorText(for: code), at: now)
        }
    }

    /// Records that the DNS query `id` could not be sent or that its connection failed. Its question is retried until
    /// the attempts run out.
    package mutating func fail(_ id: UInt64, _ reason: String, at now: Instant) {
        if let attempt = running.removeValue(forKey: id) { fail(attempt, reason, at: now) }
    }

    private mutating func fail(_ attempt: Attempt, _ reason: String, at now: Instant) {
        var next = attempt
        next.failures += 1
        next.usesTCP = false
        if next.failures < servers.servers.count * Self.queryTimeouts.count { return queued.append(next) }
        let server = attempt.server.map { "name server \($0): " } ?? ""
        deliver(.failed(server + reason), to: attempt, at: now)
    }

    private mutating func deliver(_ result: DNSLookup.QueryResult, to attempt: Attempt, at now: Instant) {
        guard var lookup = entries[attempt.name]?.lookup else { return }
        lookup.handle(result, of: attempt.question)
        queued += lookup.takeQuestions().map { Attempt(name: attempt.name, question: $0) }
        entries[attempt.name]?.lookup = lookup
        finishLookupIfDone(attempt.name, at: now)
    }

    /// If all queries for the DNS name have finished, stores the outcome and schedules the name's next lookup.
    private mutating func finishLookupIfDone(_ name: DNSName, at now: Instant) {
        guard var entry = entries[name], let outcome = entry.lookup?.outcome else { return }
        let previous = entry.record
        entry.record.update(outcome, at: now)
        entry.lookup = nil
        switch outcome {
        case .failed:
            let delays = Self.retryDelays
            entry.nextLookup = now + (entry.record.endpoints.isEmpty ? delays.first : delays.later)
        case .found(_, let ttl, _):
            let longest = expedited.contains(name) ? Self.ttlBounds.shortest : Self.ttlBounds.longest
            entry.nextLookup = now + .seconds(UInt64(min(max(ttl, Self.ttlBounds.shortest), longest)))
        }
        entries[name] = entry
        if previous.endpoints != entry.record.endpoints || previous.problem != entry.record.problem { revision += 1 }
    }

    /// Describes an RCODE. Only the codes that occur in practice have their own text.
    private static func errorText(for code: UInt16) -> String {
        switch code {
        case 1: "it could not parse the query (FORMERR)"
        case 2: "server failure (SERVFAIL)"
        case 5: "query refused (REFUSED)"
        case _: "error \(code)"
        }
    }
}
