import Posix
import Raft
import Simulation

/// Runs the steps of a transcript on a cluster of three Raft cores and describes their observable effects.
struct TranscriptRunner {
    struct UnknownStepError: Error, CustomStringConvertible {
        let description: String
    }

    private var cluster = CoreCluster()
    private var seen: [NodeID: String] = [:]
    private var seenReads: [NodeID: Int] = [:]
    private var showsHeartbeats = false

    /// Runs one step of a transcript.
    ///
    /// - Returns: Lines for the messages, reads and state changes that the step caused, or none if its last token is
    ///   `quietly`.
    mutating func take(_ words: [String]) throws -> [String] {
        cluster.forgetSent()
        try act(words)
        let lines = messages + reads() + changes()
        return words.last == "quietly" ? [] : lines
    }

    private mutating func act(_ words: [String]) throws {
        let numbers = words.dropFirst().compactMap { UInt64($0) }
        switch (words[0], numbers.count) {
        case ("heartbeats", 0): showsHeartbeats = true
        case ("elect", 1): cluster.elect(numbers[0])
        // With a second number, only that node runs its timers.
        case ("wait", 1): cluster.run(.milliseconds(numbers[0]))
        case ("wait", 2): cluster.run(.milliseconds(numbers[0]), ticking: [NodeID(numbers[1])])
        case ("propose", 1): cluster.propose(at: numbers[0])
        case ("read", 1): _ = cluster.read(at: numbers[0])
        case ("cut", 1): cluster.isolate(numbers[0])
        case ("heal", 0): cluster.holds = { _ in false }
        case ("kill", 1): cluster.nodes[NodeID(numbers[0])]!.isStopped = true
        case ("stall", 1): cluster.nodes[NodeID(numbers[0])]!.diskIsStalled = true
        case ("unstall", 1): cluster.unstallDisk(of: numbers[0])
        case ("transfer", 2):
            try cluster[numbers[0]].transferLeadership(to: NodeID(numbers[1]), at: cluster.now)
            cluster.settle()
        case ("join", 2):
            let nothing = RecoveredState(foundingMembership: Membership(voters: []))
            cluster.add(NodeID(numbers[1]), recovered: nothing)
            try cluster[numbers[0]].changeMembership(.addVoter(NodeID(numbers[1])), at: cluster.now)
            cluster.settle()
        default: throw UnknownStepError(description: "no step of a transcript: \(words.joined(separator: " "))")
        }
    }

    private var messages: [String] {
        cluster.sent.compactMap { sent in
            switch sent.message {
            case .heartbeat, .heartbeatReply: if !showsHeartbeats { return nil }
            default: break
            }
            return "  \(sent.from) → \(sent.to)  \(sent.message.brief)\(cluster.holds(sent) ? "  (lost)" : "")"
        }
    }

    private mutating func reads() -> [String] {
        cluster.nodes.keys.sorted().flatMap { id in
            let node = cluster.nodes[id]!
            let all =
                node.served.map { "answers read \($0.id)" }
                + node.failedReads.map { "refuses read \($0.id): \($0.reason)" }
            defer { seenReads[id] = all.count }
            return all.dropFirst(seenReads[id] ?? 0).map { "  \(id): \($0)" }
        }
    }

    private mutating func changes() -> [String] {
        cluster.nodes.keys.sorted().compactMap { id in
            let node = cluster.nodes[id]!
            let state =
                node.isStopped ? "dead" : "\(node.core.role) in term \(node.core.term), committed \(node.core.commit)"
            guard seen.updateValue(state, forKey: id) != state else { return nil }
            return "  \(id): \(state)"
        }
    }
}
