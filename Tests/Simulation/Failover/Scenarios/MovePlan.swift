import Posix
import VirtualIP

/// The cluster, the reason for a move, and the obstacle that leads the move into its rarer phases.
package struct MovePlan: Sendable, CustomStringConvertible {
    package enum Layout: CaseIterable, Sendable {
        case oneHolder, spread
        /// Two machines with `withoutQuorum: "hold"`.
        case hold
        case anycast
    }

    package enum Fault: CaseIterable, Sendable {
        case crash, stall, lostLease, secondRequest
    }

    enum Trigger {
        case transfer, stopLeader, lend, drainBorrower, stopFollower, withdraw

        var isFromLeader: Bool { self != .drainBorrower && self != .stopFollower }
    }

    enum Obstacle {
        case none, slowRequests, lostOffer, lostAcknowledgement, noMigration, noGate
        /// Raft refuses the transfer, or aborts it because the recipient's disk is too slow.
        case refusedTransfer, abortedTransfer
        /// Raft refuses the transfer, and the withdrawal of the offer is lost.
        case lostWithdrawal
        /// The borrower is killed just before the move, so the leader still takes it for healthy.
        case deadBorrower
        /// The switch drops forwarded frames.
        case blockedPath
    }

    package let layout: Layout
    let trigger: Trigger
    let obstacle: Obstacle
    /// Whether connections may stay with their node.
    package var forwards = false

    package static let all: [MovePlan] = Layout.allCases.flatMap { layout in
        let triggers: [Trigger] =
            switch layout {
            case .oneHolder, .hold: [.transfer, .stopLeader]
            case .spread: [.transfer, .stopLeader, .lend, .drainBorrower, .stopFollower]
            case .anycast: [.withdraw, .stopLeader]
            }
        return triggers.flatMap { trigger in
            // A move without an obstacle is the usual one, so it is three times as likely as each other.
            let common: [Obstacle] = [
                .none, .none, .none, .slowRequests, .lostOffer, .lostAcknowledgement, .noMigration, .noGate,
            ]
            let obstacles: [Obstacle] =
                switch trigger {
                case _ where layout == .anycast: [.none, .slowRequests]
                case .transfer, .stopLeader: common + [.refusedTransfer, .abortedTransfer, .lostWithdrawal]
                case .lend: common + [.deadBorrower]
                case .drainBorrower, .stopFollower, .withdraw: common
                }
            return obstacles.map { MovePlan(layout: layout, trigger: trigger, obstacle: $0) }
        }
    }

    package static let forwarding: [MovePlan] = all.compactMap { plan in
        guard plan.layout != .anycast, plan.obstacle != .noGate else { return nil }
        let obstacle = plan.obstacle == .noMigration ? .blockedPath : plan.obstacle
        return MovePlan(layout: plan.layout, trigger: plan.trigger, obstacle: obstacle, forwards: true)
    }

    package var description: String { "\(layout), \(trigger), obstacle \(obstacle)\(forwards ? ", forwarding" : "")" }

    var options: SimulatedCluster.Options {
        SimulatedCluster.Options(
            voters: layout == .hold ? 2 : 3, addresses: layout == .spread ? 3 : 1, isSpread: layout == .spread,
            holdsWithoutQuorum: layout == .hold, isAnycast: layout == .anycast,
            fence: obstacle == .noGate ? .guard : .kernel, migratesConnections: obstacle != .noMigration,
            forwardsConnections: forwards)
    }

    /// Whether idle connections migrate, unless a fault prevents it.
    var keepsIdleConnections: Bool {
        layout != .anycast && [.none, .slowRequests, .deadBorrower, .blockedPath].contains(obstacle)
            || trigger == .transfer && [.refusedTransfer, .abortedTransfer].contains(obstacle)
    }

    /// Without migration, nodes do not tell each other of lost connections, and without a gate they miss the last ones.
    var resetsLostClients: Bool { layout != .anycast && obstacle != .noMigration && obstacle != .noGate }

    /// Whether no client may notice the move, unless a fault strikes.
    var failsNoClient: Bool {
        layout != .anycast && [.none, .noMigration, .blockedPath].contains(obstacle)
            || forwards && trigger == .transfer && obstacle == .slowRequests
    }
}
