import Posix

/// The state machine of the old process during a binary upgrade. It consumes events and returns actions.
///
/// Before `suspend`, nothing has changed, and any failure only kills the new process. Afterwards the old process no
/// longer runs consensus, so a new process that fails is replaced by a fresh process of the previous binary, which
/// receives the same state. That process may continue the lease only if no other process has started consensus in the
/// meantime.
package struct UpgradeStateMachine: Sendable {
    package enum Candidate: Equatable, Sendable {
        case new
        /// A fresh process of the binary that was running before the upgrade, which is started to roll back.
        case former
    }

    package enum Event: Sendable {
        case started
        case notStarted(String)
        /// The new process has read its configuration and is ready to take over.
        case prepared(version: String)
        case refused(String)
        /// The cluster has agreed to wait while this node pauses for the switch, or does not need to wait.
        case granted
        case notGranted(String)
        case suspended
        /// Consensus or the new process could not be stopped, and the node is about to exit.
        case broken(String)
        /// The new process runs consensus from now on.
        case begins
        case serves
        /// The new process has served clients long enough to be considered stable.
        case proven
        case ended
        /// The `deadline` of the current stage has passed.
        case timeIsOver
    }

    package enum Action: Equatable, Sendable {
        case start(Candidate)
        case askForTime
        case suspend
        /// Sends the state and sockets to the new process. If `continuing` is true, it resumes consensus from where
        /// this process was suspended.
        case give(continuing: Bool)
        case leaveToNewProcess
        case kill
        case conclude(Outcome)
    }

    package enum Outcome: Equatable, Sendable {
        case upgraded(version: String)
        /// The upgrade failed before anything changed, and the old process keeps running.
        case kept(because: String)
        /// The upgrade failed, and a fresh process of the previous binary has taken over.
        case restored(because: String)
        /// Neither the upgrade nor a rollback succeeded, so no process serves as this cluster member.
        case failed(because: String)
    }

    private enum Stage: Equatable, Sendable {
        case starting, preparing, asking, suspending, switching, proving, over

        /// The step that the new process failed to complete in this stage, for use in a timeout message.
        var description: String {
            switch self {
            case .starting, .preparing: "start"
            case .asking, .suspending, .over: "continue"
            case .switching: "join the cluster"
            case .proving: "prove that it works"
            }
        }
    }

    package enum Timeout {
        /// The time allowed from starting the new process until it is ready to take over.
        package static let preparing = Nanoseconds.seconds(8)
        package static let asking = Nanoseconds.seconds(4)
        package static let switching = Nanoseconds.seconds(5)
        /// The time allowed for the new process to report that it is stable, which it does after serving for half this
        /// long.
        package static let proving = Nanoseconds.seconds(4)
    }

    private var stage = Stage.starting
    private var candidate = Candidate.new
    private var version = ""
    /// Whether this process has stopped running consensus.
    private var isSuspended = false
    /// Whether another process has run consensus since this one was suspended.
    private var hasBegun = false
    private var reason = ""
    /// The time at which the caller must deliver the `timedOut` event.
    package private(set) var deadline = Instant.distantFuture

    package init() {}

    package var isOver: Bool { stage == .over }

    package mutating func begin() -> [Action] { [.start(.new)] }

    package mutating func take(_ event: Event, at now: Instant) -> [Action] {
        switch (stage, event) {
        case (.over, _): return []
        // Installing a package keeps disks busy, so retry. A voter whose promise reached its disk too late grants the
        // next request immediately.
        case (.asking, .notGranted) where now < deadline: return [.askForTime]
        case (_, .refused(let why)), (_, .notStarted(let why)), (_, .notGranted(let why)): return fail(why)
        case (_, .broken(let why)):
            stage = .over
            return [.kill, .conclude(.failed(because: why))]
        case (_, .ended): return fail("the new process ended")
        case (_, .timeIsOver): return fail("the new process did not \(stage.description) in time")
        case (.starting, .started): return enter(.preparing, until: now + Timeout.preparing, [])
        case (.preparing, .prepared(let version)):
            if isSuspended {
                return enter(.switching, until: now + Timeout.switching, [.give(continuing: !hasBegun)])
            }
            self.version = version
            return enter(.asking, until: now + Timeout.asking, [.askForTime])
        case (.asking, .granted): return enter(.suspending, [.suspend])
        case (.suspending, .suspended):
            isSuspended = true
            return enter(.switching, until: now + Timeout.switching, [.give(continuing: true)])
        case (.switching, .begins):
            hasBegun = true
            return []
        case (.switching, .serves): return enter(.proving, until: now + Timeout.proving, [.leaveToNewProcess])
        case (.proving, .proven):
            let outcome = candidate == .new ? Outcome.upgraded(version: version) : .restored(because: reason)
            return enter(.over, [.conclude(outcome)])
        case (.starting, _), (.preparing, _), (.asking, _), (.suspending, _), (.switching, _), (.proving, _):
            return fail("the new process sent an unexpected message")
        }
    }

    private mutating func enter(
        _ next: Stage, until deadline: Instant = .distantFuture, _ actions: [Action]
    ) -> [Action] {
        stage = next
        self.deadline = deadline
        return actions
    }

    private mutating func fail(_ why: String) -> [Action] {
        guard isSuspended else { return enter(.over, [.kill, .conclude(.kept(because: why))]) }
        guard candidate == .new else {
            return enter(.over, [.kill, .conclude(.failed(because: "\(reason); then the previous version: \(why)"))])
        }
        reason = why
        candidate = .former
        return enter(.starting, [.kill, .start(.former)])
    }
}
