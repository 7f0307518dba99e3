import Admin
import Control
import Model
import Posix
import Raft
import State

/// The manual's promises, stated in terms of what the scripted backends do rather than of verdicts.
struct BackendInvariants {
    struct Violation: Error {
        let text: String
    }

    /// Within this time, checks notice any change, and their verdicts have the right reason.
    private static let detectionTime: Nanoseconds = .seconds(12)

    private let cluster: BackendCluster
    private var plan: BackendPlan { cluster.plan }
    private var agreedAt: Instant = .zero

    init(_ cluster: BackendCluster) { self.cluster = cluster }

    func require(_ condition: Bool, _ violation: @autoclosure () -> String) throws(Violation) {
        if !condition { throw Violation(text: violation()) }
    }

    // MARK: - At any time

    /// - Parameter formerPrimary: The cluster's selection before the step.
    mutating func checkStep(formerPrimary: Int?) throws(Violation) {
        for (index, node) in cluster.nodes.enumerated() {
            for backend in node.routed {
                let key: BackendKey = plan.keys[backend]
                try require(
                    cluster.mode(of: backend, on: index) == .enabled, "node \(index) ignores the mode of \(key)")
                try require(node.cutoffs[key]?.time != .distantFuture, "node \(index) closes new sessions of \(key)")
                guard let cutoff = node.newCutoffs[key], cutoff != .none else { continue }
                try require(!hasLongPassed(backend, for: index), "node \(index) closes the sessions of healthy \(key)")
            }
        }
        if plan.isFailover { try checkPrimaries(formerPrimary: formerPrimary) }
    }

    private mutating func checkPrimaries(formerPrimary: Int?) throws(Violation) {
        for (index, node) in cluster.nodes.enumerated() where !node.routed.isEmpty {
            let open: [BackendKey] = plan.keys.filter { node.cutoffs[$0, default: .none] == .none }
            try require(node.routed.count == 1, "node \(index) has the primaries \(node.routed)")
            try require(open.count == 1 || plan.closingDelay == 2, "node \(index) has sessions with \(open)")
        }
        // The choice that a node has made without a quorum needs a moment to commit.
        if Set(cluster.voters.flatMap { cluster.nodes[$0].routed }).count <= 1 { agreedAt = cluster.now }
        try require(cluster.now - agreedAt < .seconds(1), "the nodes of a quorum use different primaries")
        guard let formerPrimary, cluster.primary != formerPrimary else { return }
        cluster.count("failovers")
        try require(!hasLongPassed(formerPrimary, for: cluster.leader), "a primary that serves the leader is replaced")
    }

    private func hasLongPassed(_ backend: Int, for node: Int) -> Bool {
        let since: Instant = max(cluster.unchangedSince[node][backend], cluster.stableSince)
        return isGood(backend, for: node) && cluster.now - since > Self.detectionTime
    }

    /// With a quorum, the status shows replicated verdicts, so call this only once they have been committed.
    func checkStatus(of index: Int) throws(Violation) {
        let node: BackendNode = cluster.nodes[index]
        let status: [StatusDocument.Backend] = node.status(
            hasQuorum: node.isLogCurrent || cluster.quorum == .stalled, at: cluster.now)
        let shown: [Int] = status.indices.filter {
            status[$0].isUsable && status[$0].selected != false && status[$0].downOn?.contains(node.id.number) != true
        }
        try require(shown.allSatisfy(node.routed.contains), "node \(index) shows \(shown), but uses \(node.routed)")
        for backend in node.routed where !shown.contains(backend) {
            let isLastResort: Bool = shown.isEmpty && !plan.isFailover && plan.allowsLastResort
            let outvotes: Bool = node.isLogCurrent && isGood(backend, for: index)
            try require(isLastResort || outvotes, "node \(index) uses backend \(backend), but shows \(shown)")
            cluster.count(outvotes ? "outvoted majorities" : "last resorts")
        }
    }

    // MARK: - After a quiet time

    func checkSettled() throws(Violation) {
        for node in cluster.nodes.indices {
            if plan.isFailover { try checkPrimary(of: node) } else { try checkPool(of: node) }
            for backend in plan.keys.indices { try checkSessions(of: backend, on: node) }
            try checkStatus(of: node)
        }
        try checkRequests(of: cluster.leader)
    }

    /// Only the leader has clients.
    private func checkRequests(of index: Int) throws(Violation) {
        let node: BackendNode = cluster.nodes[index]
        let serving: [Int] = node.routed.filter { cluster.behaviour(of: $0, for: index) == .serving }
        for backend in serving {
            // The nth ejection lasts n times 10 s.
            let ejection: Nanoseconds = .seconds(10) * UInt64(node.ejections(of: backend))
            guard cluster.now - cluster.unchangedSince[index][backend] > ejection + .seconds(3) else { continue }
            try require(cluster.now - node.lastResponse(of: backend) < .seconds(2), "backend \(backend) stays idle")
        }
        let isAnyFailing: Bool = node.routed.contains { cluster.behaviour(of: $0, for: index) == .failingRequests }
        guard isAnyFailing, !serving.isEmpty else { return }
        cluster.count("ejections")
        try require(plan.keys.indices.contains { node.ejections(of: $0) > 0 }, "a failing backend is never ejected")
    }

    private func checkPool(of node: Int) throws(Violation) {
        let routed: [Int] = cluster.nodes[node].routed
        let good: [Int] = plan.keys.indices.filter { backend in
            isGood(backend, for: node)
                && (plan.allowsLastResort || !isDown(backend, asJudgedFor: node) { !$0.passesChecks })
        }
        try require(good.allSatisfy(routed.contains), "node \(node) uses \(routed), although \(good) serve")
        for backend in routed {
            let behaviour: Behaviour = cluster.behaviour(of: backend, for: node)
            let isLastResort: Bool = good.isEmpty && plan.allowsLastResort && behaviour != .declining
            try require(!behaviour.failsChecks || isLastResort, "node \(node) uses a backend that is \(behaviour)")
        }
    }

    private func checkPrimary(of node: Int) throws(Violation) {
        let routed: [Int] = cluster.nodes[node].routed
        let good: [Int] = plan.keys.indices.filter { isGood($0, for: node) }
        try require(routed.allSatisfy(good.contains), "node \(node) uses a primary that is down")
        guard cluster.voters.contains(node) else {
            if good.count == 1 { cluster.count("choices without a quorum") }
            return try require(good.count != 1 || routed == good, "node \(node) does not use its only backend")
        }
        let eligible: [Int] = plan.keys.indices.filter { backend in
            cluster.mode(of: backend, on: node) == .enabled && !isDown(backend, asJudgedFor: node) { !$0.passesChecks }
        }
        guard let primary = cluster.primary else { return try require(eligible.isEmpty, "nothing is selected") }
        try require(
            eligible.isEmpty || eligible.contains(primary) || isGood(primary, for: cluster.leader),
            "backend \(primary) stays selected, although \(eligible) serve")
        try require(!good.contains(primary) || routed == [primary], "node \(node) does not use a primary that serves")
    }

    private func checkSessions(of backend: Int, on index: Int) throws(Violation) {
        let node: BackendNode = cluster.nodes[index]
        let cutoff: TunnelClosingSchedule.Cutoff = node.cutoffs[plan.keys[backend]] ?? .none
        let name: String = "the sessions of backend \(backend) on node \(index)"
        if cluster.mode(of: backend, on: index) == .disabled {
            return try require(cutoff != .none && !cutoff.sparesLiveTunnels, "\(name) outlast its disabling")
        }
        guard node.isLogCurrent, !plan.isFailover || backend == cluster.primary else { return }
        if !isDown(backend, asJudgedFor: index, if: { !$0.passesChecks }) {
            return try require(cutoff == .none, "\(name) are closed without a majority")
        }
        // The majority's reason is that of any of its nodes, so only a behaviour that all of them meet is sure to count.
        let behaviour: Behaviour = cluster.behaviour(of: backend, for: index)
        guard cluster.voters.allSatisfy({ cluster.behaviour(of: backend, for: $0) == behaviour }) else { return }
        switch behaviour {
        case .full where plan.closingDelay == nil, .stopping where plan.closingDelay == nil:
            cluster.count("spared sessions")
            try require(cutoff == .none || cutoff.sparesLiveTunnels, "\(name) are closed, although they work")
        case .silent where plan.closingDelay == nil && plan.isFailover:
            try require(cutoff == .none, "\(name) are closed, although they have nowhere else to go")
        case .silent, .declining:
            cluster.count("closed sessions")
            try require(cutoff != .none || node.routed.contains(backend), "\(name) stay open")
        default: break
        }
    }

    private func isGood(_ backend: Int, for node: Int) -> Bool {
        cluster.mode(of: backend, on: node) == .enabled && cluster.behaviour(of: backend, for: node).passesChecks
    }

    /// Whether most of the nodes whose checks count for `node` meet a failing behaviour.
    private func isDown(_ backend: Int, asJudgedFor node: Int, if fails: (Behaviour) -> Bool) -> Bool {
        let judges: [Int] = plan.isLocal || !cluster.voters.contains(node) ? [node] : cluster.voters
        return judges.count { fails(cluster.behaviour(of: backend, for: $0)) } * 2 > judges.count
    }
}
