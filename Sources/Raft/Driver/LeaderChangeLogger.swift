import Posix

struct LeaderChangeLogger {
    private var leader: NodeID?
    private var term = Term.zero

    mutating func update(_ status: RaftCoreStatus) {
        guard status.leader != leader || (status.leader != nil && status.term != term) else { return }
        if let next = status.leader {
            Log.info(
                "raft: \(next == status.id ? "this node leads" : "node \(next) leads") term \(status.term)",
                [.event("leader-elected"), .node(next.number), .term(status.term.number)])
        } else if let last = leader {
            Log.info(
                "raft: the leader of term \(term), node \(last), is gone",
                [.event("leader-lost"), .node(last.number), .term(term.number)])
        }
        leader = status.leader
        term = status.term
    }
}
