import Control
import Model
import Posix
import Simulation

/// Lets backends, network paths and the quorum of three nodes fail at random, and checks where the nodes send clients,
/// whose sessions they close, and what their status says.
package struct BackendScenario {
    private typealias Violation = BackendInvariants.Violation

    private static let episodes: Int = 4
    /// This covers the checks, the wait after a shared outage and the delay before sessions are closed.
    private static let quietTime: Nanoseconds = .seconds(20)

    private let cluster: BackendCluster
    private var invariants: BackendInvariants

    package static func run(seed: UInt64) -> ScenarioReport {
        let cluster: BackendCluster = BackendCluster(seed: seed)
        var scenario: BackendScenario = BackendScenario(cluster: cluster, invariants: BackendInvariants(cluster))
        do throws(Violation) { try scenario.run() } catch { cluster.report.violation = error.text }
        return cluster.report
    }

    private mutating func run() throws(Violation) {
        try wait(.seconds(3))
        if draw(4) == 0 { try rebootSwitch() }
        for _ in 0..<Self.episodes {
            for _ in 0...draw(4) {
                try injectFault()
                try wait(BackendCluster.step * UInt64(draw(2) == 0 ? 0 : draw(24)))
            }
            try wait(Self.quietTime)
            try invariants.checkSettled()
        }
    }

    private func draw(_ bound: Int) -> Int { Int(cluster.random.below(UInt32(bound))) }

    private mutating func wait(_ duration: Nanoseconds) throws(Violation) {
        for _ in 0..<duration.count / BackendCluster.step.count {
            let primary: Int? = cluster.primary
            cluster.advance()
            try invariants.checkStep(formerPrimary: primary)
        }
    }

    private mutating func injectFault() throws(Violation) {
        let (plan, node) = (cluster.plan, draw(2) == 0 ? cluster.leader : draw(3))
        let backend: Int = draw(2) == 0 ? cluster.primary ?? 0 : draw(3)
        let obstacle: Behaviour = cluster.random.choose(plan.isLocal ? plan.behaviours : [.silent, .forbidding])
        switch draw(16) {
        case 0...4: cluster.set(cluster.random.choose(plan.behaviours), of: backend)
        case 5:
            let behaviour: Behaviour = cluster.random.choose(plan.behaviours)
            for backend in plan.keys.indices { cluster.set(behaviour, of: backend) }
        case 6: cluster.set(obstacle: obstacle, between: node, and: backend)
        case 7: for backend in plan.keys.indices { cluster.set(obstacle: obstacle, between: node, and: backend) }
        case 8: for other in 0..<3 where other != node { cluster.set(obstacle: obstacle, between: other, and: backend) }
        case 9, 10: repair()
        case 11: cluster.set(cluster.random.choose([.enabled, .draining, .disabled]), of: backend)
        case 12: cluster.select(draw(3))
        case 13: cluster.set(draw(2) == 0 ? .whole : .without(node: (node + 1) % 3), leader: node)
        case 14:
            cluster.set(
                cluster.random.choose([.lost(holds: false), .lost(holds: true), .stalled]), leader: cluster.leader)
        default:
            cluster.restart(node)
            try wait(BackendCluster.step)
            if !cluster.nodes[node].isLogCurrent { try invariants.checkStatus(of: node) }
        }
    }

    private func repair() {
        if cluster.quorum != .whole { cluster.set(.whole, leader: draw(3)) }
        for backend in cluster.plan.keys.indices {
            cluster.set(.enabled, of: backend)
            for node in cluster.nodes.indices { cluster.set(obstacle: nil, between: node, and: backend) }
        }
    }

    /// All backends of a healthy cluster fall silent together, and return within a few seconds of each other. That is no
    /// reason to replace a primary, or to close the sessions of those that return later.
    private mutating func rebootSwitch() throws(Violation) {
        cluster.count("shared outages")
        let (plan, primary) = (cluster.plan, cluster.primary)
        for backend in plan.keys.indices { cluster.set(.silent, of: backend) }
        try wait(.seconds(10))
        let first: Int = draw(3)
        for step in 0..<24 {
            if step % 6 == 0 { cluster.set(.serving, of: (first + step / 6) % 3) }
            try wait(BackendCluster.step)
            guard !plan.isFailover, plan.allowsLastResort, plan.closingDelay == nil else { continue }
            try invariants.require(
                cluster.nodes.allSatisfy { $0.newCutoffs.values.allSatisfy { $0 == .none } },
                "the first backend to return closes the sessions of the others")
        }
        try invariants.require(cluster.primary == primary, "a shared outage replaces the primary")
    }
}
