import HTTP
import Model
import Posix

/// The recent requests of one route or upstream, from its first failure on, and the decision whether it is failing.
struct FailureHistory: Sendable {
    /// The failed requests of one or more samples.
    struct Failures: Sendable {
        fileprivate var causes: [RequestFailureCause: Int] = [:]
        fileprivate var clients: [ClientFingerprint: Int] = [:]
        fileprivate var counterparts: [String: Int] = [:]
        fileprivate var count = 0

        fileprivate var abandoned: Int { causes[.reason(.clientGone)] ?? 0 }

        mutating func add(_ failure: RequestTallies.Failure, _ counterpart: String?) {
            count += failure.count
            causes[failure.cause, default: 0] += failure.count
            if let client = failure.client { clients[client, default: 0] += failure.count }
            if let counterpart { counterparts[counterpart, default: 0] += failure.count }
        }

        fileprivate mutating func add(_ other: Failures) {
            count += other.count
            causes.merge(other.causes, uniquingKeysWith: +)
            clients.merge(other.clients, uniquingKeysWith: +)
            counterparts.merge(other.counterparts, uniquingKeysWith: +)
        }

        /// Forgets all but the commonest clients and counterparts, which bounds the memory of a sample.
        fileprivate mutating func trim() {
            clients = clients.largest(4, tieBreak: \.value)
            counterparts = counterparts.largest(4, tieBreak: \.self)
        }
    }

    private struct Sample: Sendable {
        var at: Instant
        var time: WallTime
        var failures: Failures
        /// Nil for the first sample, before which the served requests were not watched.
        var served: Int?

        var mostlyFailed: Bool { failures.count > served ?? 0 }
    }

    /// A subject becomes failing only after this many failures, which span at least `minDuration`.
    private static let minFailures = 10
    private static let minDuration = Nanoseconds.seconds(5)
    /// A decision rests on the newest samples that cover this time and this many requests, up to `maxAge`.
    private static let window = (duration: Nanoseconds.seconds(10), requests: 20)
    private static let maxAge = Nanoseconds.seconds(120)
    /// A failing subject without any requests is forgotten after this time. It exceeds the default timeouts, at whose
    /// pace the failures of a hanging backend arrive.
    private static let maxSilence = Nanoseconds.seconds(90)

    private let subject: FailingTraffic.Subject
    /// The samples that had requests, oldest first.
    private var samples: [Sample] = []
    private var servedCount: UInt64?
    private var lastFailure = Instant.zero
    private var servedSinceFailure = 0
    private var lastSetup: (value: Int, changedAt: Instant?)?
    private(set) var failing: FailingTraffic?

    init(_ subject: FailingTraffic.Subject) { self.subject = subject }

    var isOver: Bool { samples.isEmpty }

    mutating func record(
        _ failures: Failures, _ served: ServedRequests, at now: Instant, _ time: WallTime,
        setup: (FailingTraffic) -> Int
    ) {
        // The count restarts at zero if the subject was removed and added again.
        let newlyServed = servedCount.map { Int(clamping: served.count >= $0 ? served.count - $0 : served.count) }
        servedCount = served.count
        servedSinceFailure = failures.count > 0 ? 0 : servedSinceFailure + (newlyServed ?? 0)
        if failures.count > 0 { lastFailure = now }
        if failures.count + (newlyServed ?? 0) > 0 {
            var sample = Sample(at: now, time: time, failures: failures, served: newlyServed)
            sample.failures.trim()
            samples.append(sample)
        }
        samples.removeAll { now - $0.at > Self.maxAge }
        if let previous = failing {
            let value = setup(previous)
            lastSetup = (value, lastSetup.flatMap { $0.value == value ? $0.changedAt : now })
            failing = hasRecovered(at: now) ? nil : judge(served, at: now)
            failing?.since = previous.since
            if failing == nil { samples = [] }
        } else {
            if failures.count > 0 { failing = judge(served, at: now) }
            if failing == nil, isClearlyServing { samples = [] }
        }
    }

    /// Whether the failures have stopped. The more evidence of a repair there is, the shorter the wait.
    private func hasRecovered(at now: Instant) -> Bool {
        let quiet = now - lastFailure
        // Requests that were in flight during a repair still fail for a moment.
        let wasRepaired = lastSetup?.changedAt.map { $0 + .seconds(3) >= lastFailure } ?? false
        if wasRepaired || servedSinceFailure >= 5 { return quiet >= .milliseconds(1500) }
        return quiet >= (servedSinceFailure > 0 ? .seconds(15) : Self.maxSilence)
    }

    private var isClearlyServing: Bool {
        samples.reduce(0) { $0 + ($1.served ?? 0) } > 3 * samples.reduce(0) { $0 + $1.failures.count } + 10
    }

    private var recentSamples: ArraySlice<Sample> {
        var requests = 0
        for (index, sample) in samples.enumerated().reversed() {
            requests += sample.failures.count + (sample.served ?? 0)
            if requests >= Self.window.requests, samples[samples.count - 1].at - sample.at >= Self.window.duration {
                return samples[index...]
            }
        }
        return samples[...]
    }

    private func judge(_ servedRequests: ServedRequests, at now: Instant) -> FailingTraffic? {
        let recent = recentSamples
        let served = recent.reduce(0) { $0 + ($1.served ?? 0) }
        var failures = Failures()
        for sample in recent where sample.served != nil || served == 0 { failures.add(sample.failures) }
        // Clients of long polls leave all the time, so leaving counts only while nobody gets a response.
        if served > 0 {
            failures.count -= failures.abandoned
            failures.causes[.reason(.clientGone)] = nil
        }
        guard let cause = failures.causes.largest(1, tieBreak: \.name).first?.key,
            let first = recent.first(where: \.mostlyFailed)
        else { return nil }
        if failing == nil {
            // Most samples must have failed too, so that one burst of failures does not outweigh the seconds after it.
            guard failures.count >= Self.minFailures, failures.count > served, now - first.at >= Self.minDuration,
                2 * recent.count(where: \.mostlyFailed) > recent.count
            else { return nil }
        } else if 3 * failures.count < 2 * served {
            // The threshold for staying is 40 %, so that a share of about a half does not make the problem flap.
            return nil
        }
        if isTroubleOfOneClient(failures, cause, served: served, servedRequests, at: now) { return nil }
        failures.causes[cause] = nil
        return FailingTraffic(
            subject: subject, cause: cause, nextCause: failures.causes.largest(1, tieBreak: \.name).first?.key,
            counterpart: failures.counterparts.largest(1, tieBreak: \.self).first?.key,
            failed: failures.count, requests: failures.count + served, since: first.time)
    }

    /// Whether one client has nearly all failures while others are served. The failures of a subject's only client do
    /// count, since that may be a load balancer, and nothing shows that anybody else would be served.
    private func isTroubleOfOneClient(
        _ failures: Failures, _ cause: RequestFailureCause, served: Int, _ servedRequests: ServedRequests,
        at now: Instant
    ) -> Bool {
        let isBeyondClients = [.reason(.connectFailed), .reason(.connectTimeout), .reason(.noBackend)].contains(cause)
        guard served > 0 || !isBeyondClients, let worst = failures.clients.largest(1, tieBreak: \.value).first else {
            return false
        }
        let ofOthers = failures.count - worst.value
        return worst.value >= 3 * ofOthers && ofOthers <= served
            && servedRequests.lastClients.contains { $0.client != worst.key && $0.at + Self.maxAge >= now }
    }
}

extension Dictionary where Value == Int {
    /// Returns the entries with the largest values. Among equal ones, the lower `tieBreak` wins.
    func largest(_ limit: Int, tieBreak: (Key) -> some Comparable) -> [Key: Int] {
        if count <= limit { return self }
        let sorted = self.sorted { ($1.value, tieBreak($0.key)) < ($0.value, tieBreak($1.key)) }
        return Dictionary(uniqueKeysWithValues: sorted.prefix(limit).map { ($0.key, $0.value) })
    }
}
