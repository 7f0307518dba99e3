import Model
import Posix
import State

/// Decides when problems start, change and end. It compares the current problems with the open ones, and reports each
/// difference that has lasted. It does no I/O and gets the time as an argument.
package struct ProblemTracker: Sendable {
    private enum Delay {
        /// Outlasts a restart, and gives a restarted node time to find its problems again.
        static let standard: Nanoseconds = .seconds(15)
        static let returnedMember: Nanoseconds = .seconds(3)
        static let minor: Nanoseconds = .seconds(300)
        static let maintenance: Nanoseconds = .seconds(900)
        static let flapping: Nanoseconds = .seconds(300)
        /// A due change waits this long for others, so that the effects of one failure share a message.
        static let batch: Nanoseconds = .seconds(4)
    }

    /// A cause flaps once it has recovered this often within `flapWindow`.
    private static let flapCount: Int = 2
    private static let flapWindow: Nanoseconds = .seconds(1800)
    /// The rest of the history is reserved for missing members.
    private static let maxOrdinaryProblems: Int = ProblemHistory.Limit.open - ClusterState.Limit.members

    private struct Key: Hashable {
        var kind: ProblemChange.Kind
        var cause: ProblemCause
    }

    private struct Difference {
        var change: ProblemChange
        var delay: Nanoseconds

        var keys: [Key] { change.causes.map { cause in Key(kind: change.kind, cause: cause) } }
    }

    private var firstSeen: [Key: Instant] = [:]
    private var recurrence: ProblemRecurrence = ProblemRecurrence()
    private var previouslyOpen: [ProblemChange] = []
    private var recoveries: [ProblemCause: [Instant]] = [:]
    private var memberCauses: Set<ProblemCause> = []

    package init() {}

    /// Returns the changes that are due. It returns them again until `history` contains them.
    ///
    /// - Parameters:
    ///   - groups: The current problems, most severe first.
    ///   - isUnknown: Whether a cause may persist although `groups` lacks it.
    package mutating func changes(
        from history: ProblemHistory, to groups: [ProblemGroup], at now: Instant, _ time: WallTime,
        isUnknown: (ProblemCause) -> Bool = { _ in false }
    ) -> [ProblemChange] {
        recordRecoveries(history.open, at: now)
        let groups = groups.filter { group in group.expectation != .notice }
        let openCauses = Set(history.open.flatMap(\.causes))
        memberCauses = memberCauses.intersection(openCauses).union(groups.filter(\.concernsMembers).flatMap(\.causes))
        let underlying = Set(groups.flatMap(\.underlyingCauses))
        var positions: [ProblemCause: [Int]] = [:]
        for (position, group) in groups.enumerated() {
            for cause in group.causes { positions[cause, default: []].append(position) }
        }
        let ofOpenProblems = history.open.compactMap { open -> Difference? in
            let related = Set(open.causes.flatMap { cause in positions[cause] ?? [] }).sorted()
            let current = related.map { position in groups[position] }
            if let worsening = worsening(of: open, to: current, known: openCauses, time) { return worsening }
            let mayPersist = open.causes.contains { cause in
                isUnknown(cause) || underlying.contains(cause) && positions[cause] == nil
            }
            return mayPersist ? nil : recovery(of: open, to: current, time)
        }
        return due(starts(among: groups, history, known: openCauses, time) + ofOpenProblems, known: openCauses, at: now)
    }

    /// Starts all delays over, for a time in which this node cannot judge.
    package mutating func interrupt() { firstSeen = [:] }

    private func starts(
        among groups: [ProblemGroup], _ history: ProblemHistory, known: Set<ProblemCause>, _ time: WallTime
    ) -> [Difference] {
        var known = known
        var starts: [Difference] = []
        // Of the groups with a common cause, one that is tolerated for minutes must not keep the others waiting.
        for group in groups.sorted(by: { left, right in Self.delay(of: left) < Self.delay(of: right) }) {
            let limit = group.concernsMembers ? ProblemHistory.Limit.open : Self.maxOrdinaryProblems
            guard known.isDisjoint(with: group.causes), history.open.count + starts.count < limit else { continue }
            known.formUnion(group.causes)
            // Only one update applies to each version, so this number is unique.
            let id = history.version &* UInt64(ProblemHistory.Limit.open) &+ UInt64(starts.count)
            let change = ProblemChange(.started, id: id, group.problem, causes: group.causes, at: time)
            starts.append(Difference(change: change, delay: Self.delay(of: group)))
        }
        return starts
    }

    private func worsening(
        of open: ProblemChange, to current: [ProblemGroup], known: Set<ProblemCause>, _ time: WallTime
    ) -> Difference? {
        let hasRoom = open.causes.count < ProblemHistory.Limit.causes
        let worse = current.first { group in
            let hasSpread = hasRoom && group.problem.severity > .warning && !known.isSuperset(of: group.causes)
            return hasSpread || group.problem.severity > open.problem.severity
        }
        guard let worse else { return nil }
        let causes = open.causes + worse.causes.filter { cause in !known.contains(cause) }
        var change = open.followed(by: .worsened, worse.problem, causes: causes, at: time)
        change.problem.severity = max(worse.problem.severity, open.problem.severity)
        return Difference(change: change, delay: Self.delay(of: worse))
    }

    private func recovery(of open: ProblemChange, to current: [ProblemGroup], _ time: WallTime) -> Difference? {
        let isFlapping = open.causes.contains { cause in recoveries[cause, default: []].count >= Self.flapCount }
        let usualDelay = memberCauses.isSuperset(of: open.causes) ? Delay.returnedMember : Delay.standard
        let delay = isFlapping ? Delay.flapping : usualDelay
        guard let worst = current.first?.problem else {
            let end = open.followed(by: .ended, open.problem, causes: open.causes, at: time)
            return Difference(change: end, delay: delay)
        }
        let remaining = open.causes.filter(Set(current.flatMap(\.causes)).contains)
        let hasEndedAnOutage =
            worst.severity == .outage
            && open.causes.contains { cause in cause.reporter == nil && !remaining.contains(cause) }
        let hasImproved = worst.severity < open.problem.severity || hasEndedAnOutage
        guard hasImproved || remaining != open.causes else { return nil }
        let change = open.followed(by: hasImproved ? .improved : .narrowed, worst, causes: remaining, at: time)
        return Difference(change: change, delay: delay)
    }

    private static func delay(of group: ProblemGroup) -> Nanoseconds {
        switch group.expectation {
        case .recurring: .zero
        case .unexpected: group.problem.severity == .warning ? Delay.minor : Delay.standard
        case .waking: Delay.minor
        case .maintenance, .notice: Delay.maintenance
        }
    }

    private mutating func due(_ differences: [Difference], known: Set<ProblemCause>, at now: Instant) -> [ProblemChange]
    {
        let seen = differences.flatMap(\.keys).map { key in (key, firstSeen[key] ?? now) }
        let previous = exchange(&firstSeen, with: Dictionary(seen, uniquingKeysWith: min))
        for (key, start) in previous where firstSeen[key] == nil && (key.kind == .started || key.kind == .worsened) {
            recurrence.record(key.cause, from: start, to: now)
        }
        recurrence.prune(reported: known, at: now)
        let deadlines = differences.map { difference -> Instant in
            let start = difference.keys.compactMap { key in firstSeen[key] }.min() ?? now
            let elapsed = min(recurrence.elapsed(before: difference.change), difference.delay)
            return start + (difference.delay - elapsed)
        }
        guard let earliest = deadlines.min(),
            !deadlines.contains(where: { deadline in now < deadline && deadline <= earliest + Delay.batch })
        else { return [] }
        let due = zip(differences, deadlines).filter { _, deadline in deadline <= now }
        return due.prefix(ProblemHistory.Limit.changes).map { difference, _ in difference.change }
    }

    /// Learns from the history instead of from its own results, so that a follower knows what flaps when it takes over.
    private mutating func recordRecoveries(_ open: [ProblemChange], at now: Instant) {
        for previous in previouslyOpen {
            let current = open.first { problem in problem.id == previous.id }
            guard current != previous, current?.kind != .worsened else { continue }
            let gone = previous.causes.filter { cause in current?.causes.contains(cause) != true }
            for cause in gone.isEmpty ? previous.causes : gone { recoveries[cause, default: []].append(now) }
        }
        previouslyOpen = open
        recoveries = recoveries.compactMapValues { times in
            let recent = times.filter { time in now - time < Self.flapWindow }
            return recent.isEmpty ? nil : recent
        }
    }
}

extension ProblemChange {
    fileprivate func followed(by kind: Kind, _ current: ClusterProblem, causes: [ProblemCause], at time: WallTime)
        -> ProblemChange
    {
        var next = ProblemChange(kind, id: id, current, causes: causes, at: time)
        (next.problem.subject, next.problem.since) = (problem.subject, problem.since)
        return next
    }
}
