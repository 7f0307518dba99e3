import HTTP
import Model
import Posix
import Raft
import State
import TLS

/// Blocking work that the caller of `ACMEManager` performs on another thread.
package enum ACMETask: Sendable {
    package enum DNSOperation: Sendable {
        /// Finds the name at which the TXT records for a certificate's name belong.
        case findRecordName(String)
        case add(DNSChallengeRecord)
        case checkPropagation(DNSChallengeRecord)
        case remove(DNSChallengeRecord)
    }

    package enum Outcome: Sendable {
        case http(Result<HTTPClientResponse, HTTPClientError>)
        case recordName(String)
        case done
        case failed(String)
    }

    case http(HTTPClientRequest, caFile: String?)
    case dns(DNSOperation, DNSChallengeSettings)
}

package enum ACMEEffect: Sendable {
    /// The caller passes the outcome to `ACMEManager.complete` with the same ID.
    case perform(ACMETask, id: UInt64)
    /// The manager sees the result in the replicated state, and proposes the change again if it was lost.
    case propose(ACMEStateChange)
    case ordered(name: String)
    case issued(name: String)
    case failed(name: String, ACMEError)
    case warning(String)
}

/// The cluster state and the time with which a node updates its `ACMEManager`.
package struct ACMEInputs {
    package var state: ReplicatedACMEState
    package var level: FeatureLevel
    package var revision: ConfigurationRevision
    package var term: Term
    /// The `challengeMark` that each node has reported, or nil for a node that cannot be reached.
    package var challengeMarks: [NodeID: UInt64?]
    package var now: Instant
    package var wallTime: WallTime

    package init(
        _ cluster: ClusterState, term: Term, challengeMarks: [NodeID: UInt64?], now: Instant, wallTime: WallTime
    ) {
        (state, level, revision) = (cluster.certificates, cluster.level, cluster.revision)
        self.term = term
        self.challengeMarks = challengeMarks
        self.now = now
        self.wallTime = wallTime
    }
}

/// Tracks the tasks and proposals in flight. Each activity has at most one of each, and asks for it again at every
/// update until it is complete.
struct ACMEOperations {
    enum Activity: Hashable {
        case order(name: String)
        case renewalInfo, recordRemoval, nameRemoval
    }

    enum Recording {
        case pending, done
        case refused(StateCommandRefusal)
    }

    private static let proposalRetryInterval = Nanoseconds.seconds(2)

    var effects: [ACMEEffect] = []
    private var lastID: UInt64 = 0
    private var tasks: [Activity: (id: UInt64, outcome: ACMETask.Outcome?)] = [:]
    private var proposals: [Activity: (change: ACMEStateChange.Change, retryAt: Instant)] = [:]

    /// Returns the outcome of the activity's task, or nil while it runs. The first call starts it.
    mutating func outcome(of task: ACMETask, for activity: Activity) -> ACMETask.Outcome? {
        guard let running = tasks[activity] else {
            lastID += 1
            tasks[activity] = (lastID, nil)
            effects.append(.perform(task, id: lastID))
            return nil
        }
        if running.outcome != nil { tasks[activity] = nil }
        return running.outcome
    }

    mutating func complete(_ id: UInt64, with outcome: ACMETask.Outcome) {
        if let activity = tasks.first(where: { $0.value.id == id })?.key { tasks[activity]?.outcome = outcome }
    }

    /// Returns the result of the activity's HTTP request, or nil while it is in flight. The first call sends it.
    mutating func response(to request: HTTPClientRequest, caFile: String?, for activity: Activity)
        -> Result<HTTPClientResponse, HTTPClientError>?
    {
        guard case .http(let result) = outcome(of: .http(request, caFile: caFile), for: activity) else { return nil }
        return result
    }

    func isRunningTask(_ activity: Activity) -> Bool { tasks[activity].map { $0.outcome == nil } ?? false }

    /// Proposes the change until the replicated state has it. Applying it to a copy tells how the cluster will react.
    mutating func record(_ change: ACMEStateChange.Change, for activity: Activity, _ inputs: ACMEInputs) -> Recording {
        let command = ACMEStateChange(change, term: inputs.term, at: inputs.wallTime)
        var state = inputs.state
        let outcome = state.apply(command, at: inputs.level)
        guard outcome == .applied else {
            proposals[activity] = nil
            if case .refused(let refusal) = outcome { return .refused(refusal) }
            return .done
        }
        if let last = proposals[activity], last.change == change, inputs.now < last.retryAt { return .pending }
        proposals[activity] = (change, inputs.now + Self.proposalRetryInterval)
        effects.append(.propose(command))
        return .pending
    }

    mutating func cancel(_ activity: Activity) { (tasks[activity], proposals[activity]) = (nil, nil) }

    mutating func cancelAll() { (tasks, proposals) = ([:], [:]) }
}
