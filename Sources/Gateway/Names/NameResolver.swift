import Posix

/// Decides when which name server is asked what, and what the answers mean. Pure: time and replies come in, questions to
/// ask and to give up come out.
package struct NameResolver: Sendable {
    package struct Query: Sendable {
        package var id: UInt64
        package var question: DNSQuestion
        package var server: SocketAddress
        /// An answer by UDP did not fit.
        package var usesTCP: Bool
    }

    package enum Action: Sendable {
        case ask(Query)
        /// Its answer is no longer wanted.
        case abandon(UInt64)
    }

    /// Questions under way at a time; further ones wait.
    package static let maximumQueries = 64
    /// For which an answer is good at least and at most, whatever its records say. Name servers of containers say ten minutes
    /// of addresses that are gone in one.
    private static let lifetimes = (shortest: UInt32(1), longest: UInt32(10))
    /// After a look-up that gave nothing: of a name that had an answer before, and of one whose backends may just be starting.
    private static let pausesAfterFailure = (later: Nanoseconds.seconds(2), first: Nanoseconds.seconds(1))
    /// Each server is asked again after all others. By then it may have found out.
    private static let waits: [Nanoseconds] = [.seconds(1), .seconds(3)]

    private struct Entry: Sendable {
        var record: NameRecord
        var lookup: NameLookup?
        var began = Instant.zero
        var next = Instant.zero
    }

    private struct Attempt: Sendable {
        var name: DNSName
        var question: DNSQuestion
        /// Those before it that had no answer.
        var failures = 0
        var usesTCP = false
        var deadline = Instant.distantFuture
        var server: SocketAddress?
    }

    private var servers: NameServers
    private var hosts: HostsFile
    private var entries: [DNSName: Entry] = [:]
    private var urgent: Set<DNSName> = []
    private var waiting: [Attempt] = []
    private var running: [UInt64: Attempt] = [:]
    private var lastID: UInt64 = 0
    /// Rises when an endpoint or a problem has changed.
    package private(set) var revision: UInt64 = 0

    package init(servers: NameServers, hosts: HostsFile = HostsFile()) {
        self.servers = servers
        self.hosts = hosts
    }

    package var records: [DNSName: NameRecord] { entries.mapValues(\.record) }

    /// When `turn` wants to be called next.
    package var nextDeadline: Instant {
        if !waiting.isEmpty, running.count < Self.maximumQueries { return .zero }
        let starts = entries.values.lazy.filter { $0.lookup == nil }.map(\.next)
        return running.values.lazy.map(\.deadline).reduce(starts.min() ?? .distantFuture, min)
    }

    /// Takes the place of all names, each with what it stood for until now. Of those that are known already more is known.
    package mutating func replaceNames(_ names: [DNSName: [DNSEndpoint]]) -> [Action] {
        entries = Dictionary(
            uniqueKeysWithValues: names.map { name, endpoints in
                (name, entries[name] ?? Entry(record: NameRecord(endpoints)))
            })
        revision += 1
        waiting.removeAll { names[$0.name] == nil }
        let orphans = running.filter { names[$0.value.name] == nil }.keys.sorted()
        for id in orphans { running[id] = nil }
        return orphans.map { .abandon($0) }
    }

    /// Names some of whose backends fail: their answers are good for the shortest time only.
    package mutating func hurry(_ names: Set<DNSName>) {
        urgent = names
        for name in names {
            guard let entry = entries[name] else { continue }
            entries[name]?.next = min(entry.next, entry.began + .seconds(UInt64(Self.lifetimes.shortest)))
        }
    }

    /// The files have changed. What is under way goes on as it began.
    package mutating func replaceFiles(_ servers: NameServers, _ hosts: HostsFile) {
        (self.servers, self.hosts) = (servers, hosts)
        for name in entries.keys { entries[name]?.next = .zero }
    }

    /// Gives up what is overdue and begins what is due.
    package mutating func turn(at now: Instant) -> [Action] {
        var actions: [Action] = []
        for (id, attempt) in running.filter({ $0.value.deadline <= now }).sorted(by: { $0.key < $1.key }) {
            running[id] = nil
            actions.append(.abandon(id))
            fail(attempt, "no answer", at: now)
        }
        for (name, entry) in entries where entry.lookup == nil && entry.next <= now {
            var lookup = NameLookup(name, search: servers.search, hosts: hosts)
            let questions = lookup.takeQuestions()
            entries[name]?.began = now
            entries[name]?.lookup = lookup
            waiting += questions.map { Attempt(name: name, question: $0) }
            conclude(name, at: now)
        }
        while running.count < Self.maximumQueries, !waiting.isEmpty {
            var attempt = waiting.removeFirst()
            let server = servers.servers[attempt.failures % servers.servers.count]
            attempt.server = server
            attempt.deadline = now + Self.waits[min(attempt.failures / servers.servers.count, Self.waits.count - 1)]
            lastID += 1
            running[lastID] = attempt
            actions.append(
                .ask(Query(id: lastID, question: attempt.question, server: server, usesTCP: attempt.usesTCP)))
        }
        return actions
    }

    /// Takes in what came of a query; nothing of one that was given up.
    package mutating func finish(_ id: UInt64, _ reply: DNSReply, at now: Instant) {
        guard var attempt = running.removeValue(forKey: id) else { return }
        switch reply {
        case .found(let answer): pass(.found(answer), to: attempt, at: now)
        case .nothing(let nameExists): pass(.nothing(nameExists: nameExists), to: attempt, at: now)
        case .truncated where !attempt.usesTCP:
            attempt.usesTCP = true
            waiting.insert(attempt, at: 0)
        case .truncated, .malformed: fail(attempt, "invalid answer", at: now)
        case .refused(let code): fail(attempt, Self.word(for: code), at: now)
        }
    }

    /// The query could not be sent, or its connection broke.
    package mutating func fail(_ id: UInt64, _ reason: String, at now: Instant) {
        if let attempt = running.removeValue(forKey: id) { fail(attempt, reason, at: now) }
    }

    private mutating func fail(_ attempt: Attempt, _ reason: String, at now: Instant) {
        var next = attempt
        next.failures += 1
        next.usesTCP = false
        if next.failures < servers.servers.count * Self.waits.count { return waiting.append(next) }
        let server = attempt.server.map { "name server \($0): " } ?? ""
        pass(.failed(server + reason), to: attempt, at: now)
    }

    private mutating func pass(_ result: NameLookup.Result, to attempt: Attempt, at now: Instant) {
        guard var lookup = entries[attempt.name]?.lookup else { return }
        lookup.take(result, of: attempt.question)
        waiting += lookup.takeQuestions().map { Attempt(name: attempt.name, question: $0) }
        entries[attempt.name]?.lookup = lookup
        conclude(attempt.name, at: now)
    }

    /// Ends a look-up that has no more questions.
    private mutating func conclude(_ name: DNSName, at now: Instant) {
        guard var entry = entries[name], let outcome = entry.lookup?.outcome else { return }
        let before = entry.record
        entry.record.take(outcome, at: now)
        entry.lookup = nil
        switch outcome {
        case .failed:
            let pauses = Self.pausesAfterFailure
            entry.next = now + (entry.record.endpoints.isEmpty ? pauses.first : pauses.later)
        case .found(_, let seconds, _):
            let longest = urgent.contains(name) ? Self.lifetimes.shortest : Self.lifetimes.longest
            entry.next = now + .seconds(UInt64(min(max(seconds, Self.lifetimes.shortest), longest)))
        }
        entries[name] = entry
        if before.endpoints != entry.record.endpoints || before.problem != entry.record.problem { revision += 1 }
    }

    /// Of the codes that are met in practice.
    private static func word(for code: UInt16) -> String {
        switch code {
        case 1: "it does not understand the question"
        case 2: "it has no answer itself (SERVFAIL)"
        case 5: "it refuses to answer (REFUSED)"
        case _: "error \(code)"
        }
    }
}
