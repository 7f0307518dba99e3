import Posix
import Raft

/// Decides which node asks an issuer for its keys, and when.
///
/// The leader asks for the whole cluster, so that an issuer is asked at most once a second; the others ask the leader. Whoever
/// gets to ask the issuers waits for a moment: the last one may just have done so.
///
/// Pure: time, notes and answers come in, and what is to be done comes out.
package struct KeyAgent: Sendable {
    package typealias Source = TokenSettings.Keys

    package enum Role: Equatable, Sendable {
        /// Asks the issuers, from this moment on.
        case reader(from: Instant)
        case follower(of: NodeID)
    }

    package enum Output: Equatable, Sendable {
        case read(Source)
        case take(Source, IssuerKeys.Entry)
        case send(KeyNote, to: NodeID)
        case tell(PausedRequest, CredentialVerdict)
    }

    private struct Course {
        var fetches = KeyFetches()
        /// When the keys were what the issuer had.
        var readAt: Instant?
        var retryAt = Instant.zero
        /// The leader was asked, and has to answer by then.
        var answerDeadline: Instant?
        /// Other nodes do not get the keys.
        var isOwn = false
    }

    /// From one look at the keys to the next while nobody misses any.
    static let refreshPause = Nanoseconds.seconds(600)
    private static let retryPause = Nanoseconds.seconds(10)
    /// From one question to the leader to the next.
    private static let questionPause = Nanoseconds.milliseconds(100)
    /// A little more than an issuer may take to answer.
    private static let answerPatience = Nanoseconds.seconds(12)
    private static let mostWaiting = 4096
    private static let mostEarly = 256

    private var role: Role
    private var courses: [Source: Course] = [:]
    /// Questions of nodes that know before this one that it leads, or from where keys are.
    private var early: [(url: String, node: NodeID)] = []
    private var outputs: [Output] = []

    package init(_ role: Role = .reader(from: .zero)) { self.role = role }

    /// - Parameter sources: from where the keys of all present issuers are.
    /// - Returns: the new ones.
    package mutating func serve(_ sources: Set<Source>) -> [Source] {
        for (source, var course) in courses where !sources.contains(source) {
            tell(course.fetches.end(.failed), source, nil)
            courses[source] = nil
        }
        let new = sources.filter { courses[$0] == nil }
        for source in new { courses[source] = Course() }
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

    /// - Parameter request: nil where nobody waits.
    package mutating func want(_ source: Source, for request: PausedRequest?) {
        guard let course = courses[source], course.fetches.waiting < Self.mostWaiting else {
            if let request { outputs.append(.tell(request, .unverifiable)) }
            return
        }
        courses[source]!.fetches.want(request.map { .request($0) })
    }

    package mutating func received(_ note: KeyNote, from node: NodeID, at now: Instant) {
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

    /// This node has asked the issuer.
    /// - Parameter keys: the last good ones, if they are for other nodes.
    package mutating func noteRead(_ source: Source, isGood: Bool, _ keys: IssuerKeys.Entry?, at now: Instant) {
        end(source, isGood ? .latest : .failed, keys, at: now)
    }

    private mutating func end(_ source: Source, _ outcome: KeyOutcome, _ keys: IssuerKeys.Entry?, at now: Instant) {
        guard courses[source] != nil else { return }
        courses[source]!.answerDeadline = nil
        courses[source]!.retryAt = now + Self.retryPause
        if outcome != .failed { courses[source]!.readAt = now }
        tell(courses[source]!.fetches.end(outcome), source, keys)
    }

    private mutating func tell(
        _ ends: [(KeyWaiter, KeyOutcome)], _ source: Source, _ keys: IssuerKeys.Entry?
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

    /// The cluster has agreed on keys that the issuer had at this moment.
    package mutating func noteAgreed(_ source: Source, readAt: Instant) {
        guard courses[source] != nil else { return }
        courses[source]!.readAt = max(courses[source]!.readAt ?? .zero, readAt)
        for request in courses[source]!.fetches.release() { outputs.append(.tell(request, .unknown)) }
    }

    /// When `turn` is due.
    package var nextDeadline: Instant {
        courses.reduce(.distantFuture) { least, one in
            let (source, course) = one
            let begin = max(course.fetches.deadline, earliestRead(source, course))
            return min(least, begin, course.answerDeadline ?? .distantFuture, refreshDue(source, course))
        }
    }

    /// Zero where the leader is asked instead.
    private func earliestRead(_ source: Source, _ course: Course) -> Instant {
        if case .reader(let from) = role, case .url = source, !course.isOwn { from } else { .zero }
    }

    private func refreshDue(_ source: Source, _ course: Course) -> Instant {
        guard course.fetches.isAtRest else { return .distantFuture }
        guard let readAt = course.readAt else { return course.retryAt }
        // To read a file costs next to nothing, and a key that was taken out of it must not count for long.
        guard case .url = source else { return course.retryAt }
        if case .follower = role, !course.isOwn { return .distantFuture }
        return max(readAt + Self.refreshPause, course.retryAt)
    }

    /// To be called after all that had come, and at `nextDeadline`.
    /// - Returns: what is to be done, in this order.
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

    private mutating func begin(_ source: Source, _ course: inout Course, at now: Instant) {
        if case .follower(let leader) = role, case .url(let url) = source, !course.isOwn {
            guard course.fetches.begin(at: now, pause: Self.questionPause) else { return }
            course.answerDeadline = now + Self.answerPatience
            outputs.append(.send(.want(url: url), to: leader))
        } else if course.fetches.begin(at: now) {
            outputs.append(.read(source))
        }
    }
}

extension KeyOutcome {
    /// For requests that have waited. Each checks the keys once more before this counts.
    fileprivate var verdict: CredentialVerdict {
        switch self {
        case .latest: .wrong
        case .earlier, .secret: .unknown
        case .failed: .unverifiable
        }
    }
}
