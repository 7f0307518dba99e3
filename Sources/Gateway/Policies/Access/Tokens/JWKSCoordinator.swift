import Posix
import Raft

/// Decides which node fetches a JWT issuer's key set (JWKS), and when.
///
/// The leader fetches for the whole cluster, so that an issuer gets at most one request per second; followers request
/// the keys from the leader. A node that takes over fetching waits briefly first, because its predecessor may have just
/// fetched.
///
/// This is a pure state machine: time, peer messages and fetch results go in, and actions come out.
package struct JWKSCoordinator: Sendable {
    package typealias Source = JWTSettings.KeySource

    package enum Role: Equatable, Sendable {
        /// This node fetches keys from the issuers itself, starting no earlier than `from`.
        case reader(from: Instant)
        case follower(of: NodeID)
    }

    package enum Output: Equatable, Sendable {
        case read(Source)
        case take(Source, IssuerKeys.Entry)
        case send(JWKSMessage, to: NodeID)
        case tell(SuspendedRequest, CredentialVerdict)
    }

    private struct SourceState {
        var fetches = JWKSFetchSchedule()
        /// The last time at which the known keys were confirmed to match the issuer's.
        var readAt: Instant?
        var retryAt = Instant.zero
        /// The deadline for the leader's response, or nil if no request to the leader is pending.
        var answerDeadline: Instant?
        /// Whether the keys cannot be shared between nodes, so that this node fetches them even as a follower.
        var isOwn = false
    }

    /// The interval between periodic JWKS fetches while no token names an unknown key.
    static let refreshPause = Nanoseconds.seconds(600)
    private static let retryPause = Nanoseconds.seconds(10)
    /// The minimum interval between two requests to the leader for the same key set.
    private static let questionPause = Nanoseconds.milliseconds(100)
    /// How long a follower waits for the leader's response: slightly longer than the leader's timeout for the issuer.
    private static let answerPatience = Nanoseconds.seconds(12)
    private static let mostWaiting = 4096
    private static let mostEarly = 256

    private var role: Role
    private var courses: [Source: SourceState] = [:]
    /// Key requests from peers that arrived before this node learned that it is the leader, or before it knew the JWKS
    /// URL.
    private var early: [(url: String, node: NodeID)] = []
    private var outputs: [Output] = []

    package init(_ role: Role = .reader(from: .zero)) { self.role = role }

    /// Replaces the set of key sources with those of the currently configured issuers.
    ///
    /// - Returns: The sources that were added.
    package mutating func serve(_ sources: Set<Source>) -> [Source] {
        for (source, var course) in courses where !sources.contains(source) {
            tell(course.fetches.end(.failed), source, nil)
            courses[source] = nil
        }
        let new = sources.filter { courses[$0] == nil }
        for source in new { courses[source] = SourceState() }
        hearAgain()
        return Array(new)
    }

    package mutating func follow(_ role: Role) {
        self.role = role
        for source in courses.keys where courses[source]!.answerDeadline != nil {
            courses[source]!.answerDeadline = nil
            courses[source]!.fetches.beginAnew()
        }
        hearAgain()
    }

    /// Schedules a fetch of the keys from `source`.
    ///
    /// - Parameter request: The request to resume afterwards, or nil if none is waiting.
    package mutating func want(_ source: Source, for request: SuspendedRequest?) {
        guard let course = courses[source], course.fetches.waiting < Self.mostWaiting else {
            if let request { outputs.append(.tell(request, .unverifiable)) }
            return
        }
        courses[source]!.fetches.want(request.map { .request($0) })
    }

    package mutating func received(_ note: JWKSMessage, from node: NodeID, at now: Instant) {
        switch note {
        case .want(let url):
            if case .reader = role, courses[.url(url)] != nil {
                courses[.url(url)]!.fetches.want(.node(node))
            } else if early.count < Self.mostEarly {
                early.append((url, node))
            }
        case .answer(let url, let keys, let outcome):
            let source = Source.url(url)
            guard role == .follower(of: node), courses[source]?.answerDeadline != nil else { return }
            if let keys { outputs.append(.take(source, keys)) }
            if outcome == .secret {
                courses[source]!.isOwn = true
                courses[source]!.answerDeadline = nil
                courses[source]!.fetches.beginAnew()
            } else {
                end(source, outcome, keys, at: now)
            }
        }
    }

    private mutating func hearAgain() {
        let questions = early
        early = []
        for question in questions { received(.want(url: question.url), from: question.node, at: .zero) }
    }

    /// Records the result of a JWKS fetch by this node and notifies its waiters.
    ///
    /// - Parameter keys: The last successfully fetched keys, or nil if there are none that can be shared with other
    ///   nodes.
    package mutating func noteRead(_ source: Source, isGood: Bool, _ keys: IssuerKeys.Entry?, at now: Instant) {
        end(source, isGood ? .latest : .failed, keys, at: now)
    }

    private mutating func end(_ source: Source, _ outcome: JWKSFetchOutcome, _ keys: IssuerKeys.Entry?, at now: Instant) {
        guard courses[source] != nil else { return }
        courses[source]!.answerDeadline = nil
        courses[source]!.retryAt = now + Self.retryPause
        if outcome != .failed { courses[source]!.readAt = now }
        tell(courses[source]!.fetches.end(outcome), source, keys)
    }

    private mutating func tell(
        _ ends: [(JWKSWaiter, JWKSFetchOutcome)], _ source: Source, _ keys: IssuerKeys.Entry?
    ) {
        for (waiter, outcome) in ends {
            switch waiter {
            case .request(let request): outputs.append(.tell(request, outcome.verdict))
            case .node(let node):
                guard case .url(let url) = source else { continue }
                let isSecret = keys == nil && outcome != .failed
                outputs.append(.send(.answer(url: url, keys, isSecret ? .secret : outcome), to: node))
            }
        }
    }

    /// Records that the replicated state holds keys that were current at `fetchedAt`, and resumes the waiting requests.
    package mutating func noteAgreed(_ source: Source, readAt: Instant) {
        guard courses[source] != nil else { return }
        courses[source]!.readAt = max(courses[source]!.readAt ?? .zero, readAt)
        for request in courses[source]!.fetches.release() { outputs.append(.tell(request, .unknown)) }
    }

    /// The time at which `turn` must be called next.
    package var nextDeadline: Instant {
        courses.reduce(.distantFuture) { least, one in
            let (source, course) = one
            let begin = max(course.fetches.deadline, earliestRead(source, course))
            return min(least, begin, course.answerDeadline ?? .distantFuture, refreshDue(source, course))
        }
    }

    /// The earliest time at which a fetch may start. It is zero unless this node fetches the URL for the whole cluster.
    private func earliestRead(_ source: Source, _ course: SourceState) -> Instant {
        if case .reader(let from) = role, case .url = source, !course.isOwn { from } else { .zero }
    }

    private func refreshDue(_ source: Source, _ course: SourceState) -> Instant {
        guard course.fetches.isAtRest else { return .distantFuture }
        guard let readAt = course.readAt else { return course.retryAt }
        // Reread key files at the short retry interval: reading is cheap, and a removed key must not stay valid for
        // long.
        guard case .url = source else { return course.retryAt }
        if case .follower = role, !course.isOwn { return .distantFuture }
        return max(readAt + Self.refreshPause, course.retryAt)
    }

    /// Handles timeouts and starts the fetches that are due. Call this after each batch of events and at
    /// `nextDeadline`.
    ///
    /// - Returns: The actions to perform, in order.
    package mutating func turn(at now: Instant) -> [Output] {
        for (source, var course) in courses {
            if let deadline = course.answerDeadline, deadline <= now { end(source, .failed, nil, at: now) }
            course = courses[source]!
            if refreshDue(source, course) <= now { course.fetches.want(nil) }
            if earliestRead(source, course) <= now { begin(source, &course, at: now) }
            courses[source] = course
        }
        defer { outputs = [] }
        return outputs
    }

    private mutating func begin(_ source: Source, _ course: inout SourceState, at now: Instant) {
        if case .follower(let leader) = role, case .url(let url) = source, !course.isOwn {
            guard course.fetches.begin(at: now, pause: Self.questionPause) else { return }
            course.answerDeadline = now + Self.answerPatience
            outputs.append(.send(.want(url: url), to: leader))
        } else if course.fetches.begin(at: now) {
            outputs.append(.read(source))
        }
    }
}

extension JWKSFetchOutcome {
    /// The verdict for requests that waited for the fetch. Each request checks its token against the keys again before
    /// the verdict applies.
    fileprivate var verdict: CredentialVerdict {
        switch self {
        case .latest: .wrong
        case .earlier, .secret: .unknown
        case .failed: .unverifiable
        }
    }
}
