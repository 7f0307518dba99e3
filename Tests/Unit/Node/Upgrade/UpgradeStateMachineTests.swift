import Node
import Posix
import Testing

/// Tests the steps that the old process takes during an upgrade.
@Suite struct UpgradeStateMachineTests {
    private typealias Action = UpgradeStateMachine.Action
    private typealias Event = UpgradeStateMachine.Event

    private let now = Instant(nanoseconds: 1_000_000_000)
    private var machine = UpgradeStateMachine()

    private mutating func handle(_ events: Event...) -> [Action] {
        events.flatMap { machine.handle($0, at: now) }
    }

    private mutating func suspend() {
        #expect(machine.start() == [.start(.new)])
        #expect(handle(.started, .prepared(version: "2")) == [.requestPause])
        #expect(handle(.pauseGranted) == [.suspend])
        #expect(handle(.suspended) == [.sendState(continuing: true)])
    }

    @Test mutating func theNewProcessTakesOver() {
        suspend()
        #expect(handle(.consensusStarted) == [])
        #expect(handle(.serving) == [.handOverClients])
        #expect(!machine.isFinished)
        #expect(handle(.stable) == [.finish(.upgraded(version: "2"))])
        #expect(machine.isFinished && handle(.exited) == [])
    }

    @Test mutating func failureBeforeSuspensionKeepsOldProcess() {
        let failures: [[Event]] = [
            [.startFailed("no such file")], [.started, .exited], [.started, .refused("bad file")],
            [.started, .timedOut], [.started, .prepared(version: "2"), .exited], [.started, .serving],
        ]
        for failure in failures {
            machine = UpgradeStateMachine()
            _ = machine.start()
            let actions = failure.flatMap { machine.handle($0, at: now) }
            #expect(
                actions.last(where: { if case .finish(.aborted) = $0 { true } else { false } }) != nil, "\(failure)")
            #expect(actions.contains(.kill) && !actions.contains(.suspend) && machine.isFinished, "\(failure)")
        }
    }

    @Test mutating func requestsLeaseAgainIfNotGranted() {
        _ = handle(.started, .prepared(version: "2"))
        #expect(handle(.pauseDenied("slow disks"), .pauseGranted) == [.requestPause, .suspend])
    }

    @Test mutating func leaseRequestsTimeOut() {
        _ = handle(.started, .prepared(version: "2"), .pauseDenied("no quorum"))
        let actions = machine.handle(.pauseDenied("no quorum"), at: now + UpgradeStateMachine.Timeout.requestingPause)
        #expect(actions == [.kill, .finish(.aborted(because: "no quorum"))])
    }

    @Test mutating func earlyFailureRollsBackAndKeepsLease() {
        suspend()
        #expect(handle(.refused("the log is damaged")) == [.kill, .start(.previous)])
        #expect(handle(.started, .prepared(version: "1")) == [.sendState(continuing: true)])
        #expect(handle(.consensusStarted, .serving) == [.handOverClients])
        #expect(handle(.stable) == [.finish(.rolledBack(because: "the log is damaged"))])
    }

    @Test mutating func rollbackDoesNotResumeStateThatNewProcessUsed() {
        suspend()
        #expect(handle(.consensusStarted, .exited) == [.kill, .start(.previous)])
        #expect(handle(.started, .prepared(version: "1")) == [.sendState(continuing: false)])
    }

    @Test mutating func failureDuringVerificationRollsBack() {
        suspend()
        #expect(handle(.consensusStarted, .serving) == [.handOverClients])
        #expect(machine.deadline == now + UpgradeStateMachine.Timeout.verifying)
        #expect(handle(.timedOut) == [.kill, .start(.previous)])
    }

    @Test mutating func failedRollbackEndsUpgrade() {
        suspend()
        #expect(handle(.exited) == [.kill, .start(.previous)])
        let actions = handle(.startFailed("no memory"))
        #expect(actions.first == .kill && machine.isFinished)
        guard case .finish(.failed(let reason))? = actions.last else {
            Issue.record("\(actions)")
            return
        }
        #expect(reason.contains("no memory"))
    }

    @Test mutating func aRollbackGetsMoreTimeThanTheProcessThatWasTooSlow() {
        suspend()
        #expect(handle(.timedOut) == [.kill, .start(.previous)])
        for event in [Event.started, .prepared(version: "1"), .serving] {
            _ = handle(event)
            #expect(machine.deadline == now + UpgradeStateMachine.Timeout.rollback)
        }
    }
}
