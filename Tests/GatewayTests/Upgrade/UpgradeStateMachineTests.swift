import Gateway
import Posix
import Testing

/// Tests the steps that the old process takes during an upgrade.
@Suite struct UpgradeStateMachineTests {
    private typealias Action = UpgradeStateMachine.Action
    private typealias Event = UpgradeStateMachine.Event

    private let now = Instant(nanoseconds: 1_000_000_000)
    private var sequence = UpgradeStateMachine()

    private mutating func take(_ events: Event...) -> [Action] {
        events.flatMap { sequence.take($0, at: now) }
    }

    private mutating func suspend() {
        #expect(sequence.begin() == [.start(.new)])
        #expect(take(.started, .prepared(version: "2")) == [.askForTime])
        #expect(take(.granted) == [.suspend])
        #expect(take(.suspended) == [.give(continuing: true)])
    }

    @Test mutating func theNewProcessTakesOver() {
        suspend()
        #expect(take(.begins) == [])
        #expect(take(.serves) == [.leaveToNewProcess])
        #expect(!sequence.isOver)
        #expect(take(.proven) == [.conclude(.upgraded(version: "2"))])
        #expect(sequence.isOver && take(.ended) == [])
    }

    @Test mutating func untilThePointOfNoReturnNothingChanges() {
        let failures: [[Event]] = [
            [.notStarted("no such file")], [.started, .ended], [.started, .refused("bad file")],
            [.started, .timeIsOver], [.started, .prepared(version: "2"), .ended], [.started, .serves],
        ]
        for failure in failures {
            sequence = UpgradeStateMachine()
            _ = sequence.begin()
            let actions = failure.flatMap { sequence.take($0, at: now) }
            #expect(actions.last(where: { if case .conclude(.kept) = $0 { true } else { false } }) != nil, "\(failure)")
            #expect(actions.contains(.kill) && !actions.contains(.suspend) && sequence.isOver, "\(failure)")
        }
    }

    @Test mutating func timeThatIsGrantedTooLateIsAskedForAgain() {
        _ = take(.started, .prepared(version: "2"))
        #expect(take(.notGranted("slow disks"), .granted) == [.askForTime, .suspend])
    }

    @Test mutating func theAskingHasAnEnd() {
        _ = take(.started, .prepared(version: "2"), .notGranted("no quorum"))
        let actions = sequence.take(.notGranted("no quorum"), at: now + UpgradeStateMachine.Timeout.asking)
        #expect(actions == [.kill, .conclude(.kept(because: "no quorum"))])
    }

    @Test mutating func aNewProcessThatFailsBeforeItBeginsGivesWayToTheFormerProgramWithTheLease() {
        suspend()
        #expect(take(.refused("the log is damaged")) == [.kill, .start(.former)])
        #expect(take(.started, .prepared(version: "1")) == [.give(continuing: true)])
        #expect(take(.begins, .serves) == [.leaveToNewProcess])
        #expect(take(.proven) == [.conclude(.restored(because: "the log is damaged"))])
    }

    @Test mutating func nobodyContinuesWhatAnotherHasBegun() {
        suspend()
        #expect(take(.begins, .ended) == [.kill, .start(.former)])
        #expect(take(.started, .prepared(version: "1")) == [.give(continuing: false)])
    }

    @Test mutating func aNewProcessThatFailsWhileItProvesItselfIsReplaced() {
        suspend()
        #expect(take(.begins, .serves) == [.leaveToNewProcess])
        #expect(sequence.deadline == now + UpgradeStateMachine.Timeout.proving)
        #expect(take(.timeIsOver) == [.kill, .start(.former)])
    }

    @Test mutating func aSecondFailureIsTheEnd() {
        suspend()
        #expect(take(.ended) == [.kill, .start(.former)])
        let actions = take(.notStarted("no memory"))
        #expect(actions.first == .kill && sequence.isOver)
        guard case .conclude(.failed(let reason))? = actions.last else {
            Issue.record("\(actions)")
            return
        }
        #expect(reason.contains("no memory"))
    }
}
