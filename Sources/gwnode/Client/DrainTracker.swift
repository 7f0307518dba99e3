import Admin
import Model
import Posix
import State
import VirtualIP

/// Decides from successive statuses when `node drain` returns. It does no I/O and gets the time as an argument.
package struct DrainTracker {
    package enum Phase: Equatable {
        case movingAddresses
        /// An address has left the node, but no other node holds it.
        case awaitingClaim
        case servingConnections
        /// The node has handed everything over, or no other node could take over.
        case finished
        case undrained
    }

    /// The time for each phase. It covers the longest `moveTimeout`.
    private static let phaseTimeout = NodeConfiguration.maxMoveTimeout + .seconds(5)
    private static let connectionsTimeout: Nanoseconds = phaseTimeout + .seconds(3600)
    /// How long an address may lack a holder once a claim has failed. This exceeds the default timeout of a hook.
    private static let claimTimeout: Nanoseconds = .seconds(20)
    /// The time for a last attempt once the claims of all successors have failed.
    private static let lastClaimTimeout: Nanoseconds = .seconds(3)
    private static let progressInterval = Nanoseconds.seconds(5)

    package private(set) var phase = Phase.movingAddresses
    /// The time at which the command gives up.
    package private(set) var deadline: Instant
    private let id: UInt64
    private let addresses: [String]
    private let waitsForAllAddresses: Bool
    /// Until this time, a node that is unreachable may only have paused, and still have its connections.
    private var mayResumeUntil = Instant.zero
    private var releasedAt: Instant = .zero
    /// Whether the node lets its connections run for as long as it can.
    package private(set) var isWaiting: Bool = true
    private var lastProgress: (connections: Int, at: Instant)?

    package init(
        of node: StatusDocument.Node, holding addresses: [String] = [], waitsForAllAddresses: Bool, at now: Instant
    ) {
        id = node.id
        self.addresses = addresses
        self.waitsForAllAddresses = waitsForAllAddresses
        deadline = now + Self.phaseTimeout
        if node.forwarding != nil { mayResumeUntil = now + GatewayConfiguration.maxPauseTolerance }
    }

    /// Whether the node has had connections, and may have had to cut them.
    var expectsCuts: Bool { !isWaiting && lastProgress != nil }

    /// Call when the node has been told to end its remaining connections.
    package mutating func endWaiting(at now: Instant) {
        isWaiting = false
        deadline = min(deadline, now + Self.phaseTimeout)
    }

    /// Takes a status that was read after the drain was committed, and returns a line of progress if one is due.
    package mutating func observe(_ status: StatusDocument, at now: Instant) -> String? {
        guard status.quorum else { return nil }
        guard let node = status.nodes.first(where: { $0.id == id }) else {
            phase = .finished
            return nil
        }
        if node.forwarding != nil { mayResumeUntil = now + GatewayConfiguration.maxPauseTolerance }
        let next = nextPhase(of: node, status, at: now)
        if next == .awaitingClaim, phase == .movingAddresses { releasedAt = now }
        if next == .awaitingClaim { shortenDeadlineIfClaimsFail(status, at: now) }
        if next == .servingConnections, phase != .servingConnections {
            deadline = now + (isWaiting ? Self.connectionsTimeout : Self.phaseTimeout)
        }
        // An election does not undo the move, and must not start the time for the connections anew.
        if next != .movingAddresses { phase = next }
        return next == .servingConnections ? progress(of: node, at: now) : nil
    }

    private mutating func shortenDeadlineIfClaimsFail(_ status: StatusDocument, at now: Instant) {
        let haveFailed: [Bool] = successors(status).map { node in
            node.conditions?.contains { $0.name == NodeCondition.failedClaim.rawValue } == true
        }
        if haveFailed.contains(true) { deadline = min(deadline, releasedAt + Self.claimTimeout) }
        if !haveFailed.contains(false) { deadline = min(deadline, now + Self.lastClaimTimeout) }
    }

    private func nextPhase(of node: StatusDocument.Node, _ status: StatusDocument, at now: Instant) -> Phase {
        guard node.drained || node.transition == .leaving else { return .undrained }
        let isUnclaimed: Bool = status.virtualAddresses.contains {
            addresses.contains($0.address) && $0.holder == nil && $0.exclusive != true
        }
        guard isMoveOver(status) else { return .movingAddresses }
        if isUnclaimed, phase != .servingConnections { return .awaitingClaim }
        if status.leadsOrHoldsAddress(id) { return .finished }
        // A removal replaces the drain.
        let isLeavingWithConnections: Bool = node.transition == .leaving && node.ownedConnectionsText != nil
        let mayServe = node.alive ? node.drain?.complete == false || isLeavingWithConnections : now < mayResumeUntil
        return mayServe ? .servingConnections : .finished
    }

    /// Returns whether the node neither leads nor holds a virtual address, or no other node could take over.
    private func isMoveOver(_ status: StatusDocument) -> Bool {
        guard status.anycast == true else {
            // Scripts switch the machine off after `--wait`, so that does not succeed while an address depends on it.
            let kept = status.addresses(dependingOn: id)
            if waitsForAllAddresses, !kept.isEmpty { return false }
            let holdsOthers = status.virtualAddresses.contains { $0.holder ?? $0.remainsOn == id && !kept.contains($0) }
            return status.leader != nil && status.leader != id && !holdsOthers || !hasSuccessor(status)
        }
        let holders = Set(status.virtualAddresses.flatMap(\.allHolders))
        let isWithdrawing = holders.contains(id) && status.nodes.contains { !$0.drained && holders.contains($0.id) }
        return !isWithdrawing && status.leader != nil && (status.leader != id || !hasSuccessor(status))
    }

    private func hasSuccessor(_ status: StatusDocument) -> Bool { !successors(status).isEmpty }

    /// Returns the other healthy voters that could become the leader.
    private func successors(_ status: StatusDocument) -> [StatusDocument.Node] {
        status.nodes.filter { candidate in
            candidate.id != id && candidate.member == .voter && candidate.alive && !candidate.drained
                && candidate.transition != .leaving && !status.isWitness(candidate)
        }
    }

    private mutating func progress(of node: StatusDocument.Node, at now: Instant) -> String? {
        guard let connections = node.forwarding?.ownedConnections,
            let line = node.ownedConnectionsText
        else { return nil }
        if let last = lastProgress {
            let interval = connections == last.connections ? .seconds(60) : Self.progressInterval
            guard now - last.at >= interval else { return nil }
        }
        lastProgress = (connections, now)
        return "waiting: \(printable(line))"
    }
}
