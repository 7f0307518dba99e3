import Admin
import Model
import Posix
import Raft
import State
import Testing

@Suite struct ProblemTrackerTests {
    private var tracker: ProblemTracker = ProblemTracker()
    private var history: ProblemHistory = ProblemHistory()
    private var now: Instant = .zero
    private var unreachable: NodeID?

    private func group(_ causes: String..., severity: ClusterProblem.Severity = .degraded) -> ProblemGroup {
        let since = WallTime(secondsSince1970: 0)
        var group = ProblemGroup(ClusterProblem(causes[0], severity, summary: "", effect: "", since: since))
        group.causes = causes.map { cause in ProblemCause(cause, reporter: NodeID(2)) }
        return group
    }

    /// Shows the tracker these problems once a second, and expects the kinds of changes in each resulting update.
    private mutating func observe(
        _ groups: [ProblemGroup], seconds: Int = 20, expecting expected: [ProblemChange.Kind]...,
        location: SourceLocation = #_sourceLocation
    ) {
        var updates: [[ProblemChange.Kind]] = []
        for _ in 0..<seconds {
            now = now + .seconds(1)
            let changes = tracker.changes(from: history, to: groups, at: now, WallTime(secondsSince1970: 0)) {
                [unreachable] cause in cause.reporter == unreachable
            }
            if changes.isEmpty { continue }
            history.apply(ProblemHistory.Update(version: history.version, changes: changes, delivered: [:]))
            updates.append(changes.map(\.kind))
        }
        #expect(updates == expected, sourceLocation: location)
    }

    @Test mutating func ignoresWhatDoesNotLast() {
        observe([group("a")], seconds: 10)
        observe([])
        observe([group("a")], expecting: [.started])
        observe([], seconds: 10)
        observe([group("a")])
        observe([], expecting: [.ended])
    }

    @Test(arguments: [(ClusterProblem.Severity.outage, 2), (.degraded, 5)])
    mutating func addsUpWhatKeepsReturning(severity: ClusterProblem.Severity, tolerated: Int) {
        let failure = group("a", severity: severity)
        for _ in 0..<tolerated {
            observe([failure], seconds: 10)
            observe([], seconds: 5)
        }
        observe([failure], seconds: 10, expecting: [.started])
        observe([], expecting: [.ended])
        observe([failure], seconds: 10)
    }

    @Test mutating func aCrashLoopIsDueAtOnce() {
        var loop = group("a", severity: .warning)
        loop.expectation = .recurring
        observe([loop], seconds: 1, expecting: [.started])
    }

    @Test mutating func anOutageDoesNotResolveItsDeadBackend() {
        var outage = group("shop", severity: .outage)
        outage.underlyingCauses = group("a", "b").causes
        observe([group("a")], expecting: [.started])
        observe([outage], expecting: [.started])
        observe([], expecting: [.ended, .ended])
    }

    @Test mutating func effectsOfOneFailureShareAnUpdate() {
        observe([group("a")], seconds: 3)
        observe([group("a"), group("b")], expecting: [.started, .started])
    }

    @Test mutating func followsAProblemThatSpreadsAndRecedes() {
        observe([group("a")], expecting: [.started])
        observe([group("b", "a", severity: .outage)], expecting: [.worsened])
        observe([group("b")], expecting: [.improved])
        observe([], expecting: [.ended])
    }

    @Test mutating func aNewLeaderNeitherRepeatsNorGuesses() {
        observe([group("a")], expecting: [.started])
        tracker = ProblemTracker()
        observe([group("a")])
        unreachable = NodeID(2)
        observe([])
        unreachable = nil
        observe([], expecting: [.ended])
    }

    @Test mutating func aFlappingProblemStaysOpen() {
        for _ in 0..<2 {
            observe([group("a")], expecting: [.started])
            observe([], expecting: [.ended])
        }
        observe([group("a")], expecting: [.started])
        observe([], seconds: 290)
        observe([], expecting: [.ended])
    }

    @Test(arguments: [ProblemGroup.Expectation.waking, .maintenance])
    mutating func toleratesWhatIsExpectedForAWhile(expectation: ProblemGroup.Expectation) {
        var expected = group("a", severity: .outage)
        expected.expectation = expectation
        observe([expected], seconds: 290)
        observe([expected], seconds: 900, expecting: [.started])
    }

    @Test mutating func noNumberOfProblemsHidesADeadNode() {
        let outages = (0..<300).map { number in group("\(number)", severity: .outage) }
        observe(outages, expecting: Array(repeating: .started, count: 128), Array(repeating: .started, count: 64))
        var node = group("node gw3")
        node.concernsMembers = true
        observe(outages + [node], expecting: [.started])
        #expect((outages + [node]).listed.last == node)
    }
}
