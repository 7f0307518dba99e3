import Posix
import Raft
import Simulation

/// Runs the steps of a transcript on a cluster of three Raft cores and describes their observable effects.
struct TranscriptRunner {
    struct UnknownStepError: Error, CustomStringConvertible {
        let description: String
    }

    private var cluster = CoreCluster()
    private var lastStates: [NodeID: String] = [:]
    private var reportedReadCounts: [NodeID: Int] = [:]
    private var showsHeartbeats = false

    /// Runs one step of a transcript.
    ///
    /// - Returns: Lines for the messages, reads and state changes that the step caused, or none if its last token is
    ///   `quietly`.
    mutating func runStep(_ tokens: [String]) throws -> [String] {
        cluster.clearSent()
        try execute(tokens)
        let lines = messages + reads() + changes()
        return tokens.last == "quietly" ? [] : lines
    }

    private mutating func execute(_ tokens: [String]) throws {
        let numbers = tokens.dropFirst().compactMap { UInt64($0) }
        switch (tokens[0], numbers.count) {
        case ("heartbeats", 0): showsHeartbeats = true
        case ("elect", 1): cluster.elect(numbers[0])
        // With a second number, only that node runs its timers.
        case ("wait", 1): cluster.run(.milliseconds(numbers[0]))
        case ("wait", 2): cluster.run(.milliseconds(numbers[0]), ticking: [NodeID(numbers[1])])
        case ("propose", 1): cluster.propose(at: numbers[0])
        case ("read", 1): _ = cluster.read(at: numbers[0])
        case ("cut", 1): cluster.isolate(numbers[0])
        case ("heal", 0): cluster.shouldHold = { _ in false }
        case ("kill", 1): cluster.nodes[NodeID(numbers[0])]!.isStopped = true
        case ("stall", 1): cluster.nodes[NodeID(numbers[0])]!.diskIsStalled = true
        case ("unstall", 1): cluster.unstallDisk(of: numbers[0])
        case ("transfer", 2):
            try cluster[numbers[0]].transferLeadership(to: NodeID(numbers[1]), at: cluster.now)
            cluster.settle()
        case ("join", 2):
            let emptyState = RecoveredRaftState(initialMembership: Membership(voters: []))
            cluster.add(NodeID(numbers[1]), recovered: emptyState)
            try cluster[numbers[0]].changeMembership(.addVoter(NodeID(numbers[1])), at: cluster.now)
            cluster.settle()
        default: throw UnknownStepError(description: "no step of a transcript: \(tokens.joined(separator: " "))")
        }
    }

    private var messages: [String] {
        cluster.sent.compactMap { sent in
            switch sent.message {
            case .heartbeat, .heartbeatReply: if !showsHeartbeats { return nil }
            default: break
            }
            return "  \(sent.from) → \(sent.to)  \(sent.message.summary)\(cluster.shouldHold(sent) ? "  (lost)" : "")"
        }
    }

    private mutating func reads() -> [String] {
        cluster.nodes.keys.sorted().flatMap { id in
            let node = cluster.nodes[id]!
            let all =
                node.servedReads.map { "answers read \($0.id)" }
                + node.failedReads.map { "refuses read \($0.id): \($0.reason)" }
            defer { reportedReadCounts[id] = all.count }
            return all.dropFirst(reportedReadCounts[id] ?? 0).map { "  \(id): \($0)" }
        }
    }

    private mutating func changes() -> [String] {
        cluster.nodes.keys.sorted().compactMap { id in
            let node = cluster.nodes[id]!
            let state =
                node.isStopped ? "dead" : "\(node.core.role) in term \(node.core.term), committed \(node.core.commit)"
            guard lastStates.updateValue(state, forKey: id) != state else { return nil }
            return "  \(id): \(state)"
        }
    }
}
