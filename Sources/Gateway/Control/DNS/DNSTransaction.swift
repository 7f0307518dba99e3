import Posix

/// The queries for one question, across all name servers and retries. This is a pure state machine.
///
/// A further query follows after a second without a response, but the earlier ones stay open for the whole timeout. So a
/// dead server costs a second, and a slow one is still heard.
struct DNSTransaction: Sendable {
    struct Transmission: Sendable {
        let server: SocketAddress
        /// The server's position in the list of name servers.
        let rank: Int
        var usesTCP: Bool
        var usesEDNS: Bool
        var deadline = Instant.distantFuture
    }

    private static let retryInterval = Nanoseconds.seconds(1)

    let question: DNSQuestion
    private let timeout: Nanoseconds
    private let startedAt: Instant
    private var unsent: [Transmission]
    private(set) var open: [UInt64: Transmission] = [:]
    private var nextSend = Instant.zero
    /// The time after which no response is awaited.
    private var limit: Instant
    /// The result unless one of the remaining queries brings a better one.
    private var provisional: DNSLookup.QueryResult?
    private var failure = DNSLookup.QueryResult.unanswered("no answer")

    /// - Parameter totalTimeout: The time after which to give up early, or nil to use all attempts.
    init(_ question: DNSQuestion, _ configuration: ResolvConf, totalTimeout: Nanoseconds?, at now: Instant) {
        self.question = question
        timeout = configuration.timeout
        startedAt = now
        limit = totalTimeout.map { now + $0 } ?? .distantFuture
        unsent = (1...configuration.attempts).flatMap { attempt in
            // Some servers and firewalls drop queries with EDNS, so the last retry goes without it.
            let usesEDNS = attempt == 1 || attempt < configuration.attempts
            return configuration.servers.enumerated().map {
                Transmission(server: $1, rank: $0, usesTCP: configuration.usesTCP, usesEDNS: usesEDNS)
            }
        }
    }

    /// The result, or nil while queries are open or remain to be sent.
    var result: DNSLookup.QueryResult? { open.isEmpty && unsent.isEmpty ? provisional ?? failure : nil }

    var nextDeadline: Instant { open.values.map(\.deadline).reduce(unsent.isEmpty ? .distantFuture : nextSend, min) }

    /// Returns the query that is due, if any, and opens it under `id`.
    mutating func send(as id: UInt64, at now: Instant) -> Transmission? {
        guard !unsent.isEmpty, now >= nextSend else { return nil }
        var transmission = unsent.removeFirst()
        transmission.deadline = min(now + timeout, limit)
        open[id] = transmission
        nextSend = now + Self.retryInterval
        if nextSend >= limit { unsent = [] }
        return transmission
    }

    mutating func fail(_ id: UInt64, _ reason: String) {
        guard let transmission = open.removeValue(forKey: id) else { return }
        failure = .unanswered("name server \(transmission.server): \(reason)")
        nextSend = .zero
    }

    /// Handles a response. Queries that are no longer in `open` afterwards must be abandoned.
    ///
    /// - Parameter silent: The servers whose last query timed out.
    mutating func finish(_ id: UInt64, _ response: DNSResponse, silent: Set<SocketAddress>, at now: Instant) {
        guard var transmission = open[id] else { return }
        switch response {
        case .found(let answer):
            (provisional, open, unsent) = (.found(answer), [:], [])
            guard answer.mayBeTrimmed, !transmission.usesTCP else { return }
            limit = now + (now - startedAt) + Self.retryInterval
            transmission.usesTCP = true
            retry(id, as: transmission)
        case .noRecords(let nameExists):
            // The C library would still be waiting for the earlier servers, which may know internal names.
            open = open.filter { $0.value.rank < transmission.rank && !silent.contains($0.value.server) }
            (provisional, unsent) = (.noRecords(nameExists: nameExists), [])
        case .truncated where !transmission.usesTCP:
            transmission.usesTCP = true
            retry(id, as: transmission)
        case .truncated, .malformed: fail(id, "invalid answer")
        case .serverError(let rawCode):
            let code = DNSResponseCode(rawCode)
            if transmission.usesEDNS, code == .formatError || code == .notImplemented {
                transmission.usesEDNS = false
                return retry(id, as: transmission)
            }
            fail(id, code.description)
            if code == .serverFailure { failure = .serverFailure("name server \(transmission.server): \(code)") }
        }
    }

    private mutating func retry(_ id: UInt64, as transmission: Transmission) {
        open[id] = nil
        unsent.insert(transmission, at: 0)
        nextSend = .zero
    }
}
