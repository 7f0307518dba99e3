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
        case previous
    }

    package enum Event: Sendable {
        case started
        case startFailed(String)
        /// The new process has read its configuration and is ready to take over.
        case prepared(version: String)
        case refused(String)
        /// The other nodes have agreed to wait while this node pauses Raft to switch to the new process, or no such
        /// agreement is needed.
        case pauseGranted
        case pauseDenied(String)
        case suspended
        /// The upgrade failed because the consensus thread or the new process could not be stopped, and the node is
        /// about to exit.
        case unrecoverable(String)
        /// The new process runs consensus from now on.
        case consensusStarted
        case serving
        /// The new process has served clients long enough to be considered stable.
        case stable
        case exited
        /// The current stage of the upgrade did not finish before its `deadline`.
        case timedOut
    }

    package enum Action: Equatable, Sendable {
        case start(Candidate)
        case requestPause
        case suspend
        /// Sends the state and sockets to the new process of the upgrade. If `continuing` is true, that process resumes
        /// consensus from where this one was suspended.
        case sendState(continuing: Bool)
        case handOverClients
        case kill
        case finish(Outcome)
    }

    package enum Outcome: Equatable, Sendable {
        case upgraded(version: String)
        /// The upgrade failed before anything changed, and the old process keeps running.
        case aborted(because: String)
        /// The upgrade failed, and a fresh process of the previous binary has taken over.
        case rolledBack(because: String)
        /// Neither the upgrade nor a rollback succeeded, so no process serves as this cluster member.
        case failed(because: String)
    }

    private enum Stage: Equatable, Sendable {
        case starting, preparing, requestingPause, suspending, switching, verifying, finished

        /// The step that the new process failed to complete in this stage, for use in a timeout message.
        var description: String {
            switch self {
            case .starting, .preparing: "start"
            case .requestingPause, .suspending, .finished: "continue"
            case .switching: "join the cluster"
            case .verifying: "prove that it works"
            }
        }
    }

    package enum Timeout {
        /// The time allowed from starting the new process until it is ready to take over.
        package static let preparing = Nanoseconds.seconds(8)
        package static let requestingPause = Nanoseconds.seconds(4)
        package static let switching = Nanoseconds.seconds(5)
        /// The time allowed for the new process of an upgrade to report that it is stable, which it does after serving
        /// for half this long.
        package static let verifying = Nanoseconds.seconds(4)
        /// The time for each stage of a rollback. Killing that process leaves the node without any, and whatever slowed
        /// the new one down may well slow it down too.
        package static let rollback: Nanoseconds = .seconds(60)
    }

    private var stage = Stage.starting
    private var candidate = Candidate.new
    private var version = ""
    /// Whether this process has stopped running consensus.
    private var isSuspended = false
    /// Whether another process has run consensus since this one was suspended for the upgrade. If so, the process that
    /// is started for a rollback must not continue this one's lease.
    private var hasConsensusResumed = false
    private var rollbackReason = ""
    /// The time at which the caller must deliver the `timedOut` event.
    package private(set) var deadline = Instant.distantFuture

    package init() {}

    package var isFinished: Bool { stage == .finished }

    package mutating func start() -> [Action] { [.start(.new)] }

    package mutating func handle(_ event: Event, at now: Instant) -> [Action] {
        switch (stage, event) {
        case (.finished, _): return []
        // Retry a denied request to pause for the upgrade: installing a package keeps disks busy, so a voter may have
        // persisted its promise to wait too late. That voter grants the next request immediately.
        case (.requestingPause, .pauseDenied) where now < deadline: return [.requestPause]
        case (_, .refused(let cause)), (_, .startFailed(let cause)), (_, .pauseDenied(let cause)): return fail(cause)
        case (_, .unrecoverable(let cause)):
            stage = .finished
            return [.kill, .finish(.failed(because: cause))]
        case (_, .exited): return fail("the new process ended")
        case (_, .timedOut): return fail("the new process did not \(stage.description) in time")
        case (.starting, .started): return enter(.preparing, until: now + timeout(Timeout.preparing), [])
        case (.preparing, .prepared(let version)):
            if isSuspended {
                return enter(.switching, until: now + Timeout.rollback, [.sendState(continuing: !hasConsensusResumed)])
            }
            self.version = version
            return enter(.requestingPause, until: now + Timeout.requestingPause, [.requestPause])
        case (.requestingPause, .pauseGranted): return enter(.suspending, [.suspend])
        case (.suspending, .suspended):
            isSuspended = true
            return enter(.switching, until: now + Timeout.switching, [.sendState(continuing: true)])
        case (.switching, .consensusStarted):
            hasConsensusResumed = true
            return []
        case (.switching, .serving):
            return enter(.verifying, until: now + timeout(Timeout.verifying), [.handOverClients])
        case (.verifying, .stable):
            let outcome = candidate == .new ? Outcome.upgraded(version: version) : .rolledBack(because: rollbackReason)
            return enter(.finished, [.finish(outcome)])
        case (.starting, _), (.preparing, _), (.requestingPause, _), (.suspending, _), (.switching, _), (.verifying, _):
            return fail("the new process sent an unexpected message")
        }
    }

    private func timeout(_ usual: Nanoseconds) -> Nanoseconds { candidate == .new ? usual : Timeout.rollback }

    private mutating func enter(
        _ next: Stage, until deadline: Instant = .distantFuture, _ actions: [Action]
    ) -> [Action] {
        stage = next
        self.deadline = deadline
        return actions
    }

    private mutating func fail(_ cause: String) -> [Action] {
        guard isSuspended else { return enter(.finished, [.kill, .finish(.aborted(because: cause))]) }
        guard candidate == .new else {
            return enter(
                .finished, [.kill, .finish(.failed(because: "\(rollbackReason); then the previous version: \(cause)"))])
        }
        rollbackReason = cause
        candidate = .previous
        return enter(.starting, [.kill, .start(.previous)])
    }
}
