import Posix
import Raft

/// Balances the virtual addresses across the nodes when no other loan change is pending.
extension VirtualIPSpreader {
    /// Moves one virtual address at a time from the node with the most to the node with the fewest, while the cluster
    /// is stable. It is not stable right after a node lost an address that was lent to it, because the leader is still
    /// rebuilding those connections.
    func balance(_ conditions: Conditions, _ leaderState: inout LeaderState, _ turn: inout Decision) {
        if let move = leaderState.pendingMove {
            if !continueMove(move, conditions, &leaderState, &turn) { leaderState.pendingMove = nil }
            return
        }
        // The lease may stay long for good. An address that came back before this time would have no holder until then.
        let mayMoveLongLoans =
            conditions.raft.longLeaseReason != nil && conditions.now >= conditions.raft.lending.inheritedLongGrantsEnd
        let isStable =
            leaderState.ended.isEmpty && !conditions.isUpgrading
            && leaderState.lostAt.map { conditions.now >= $0 + stablePeriod } ?? true
            && conditions.loans.allSatisfy { address, loan in
                // Nothing ends the recall of a loan whose borrower has become the leader.
                (!loan.allowsLongGrants || mayMoveLongLoans)
                    && (loan.node == conditions.raft.id || !loan.isRecalled && conditions.raft.isGranted(address))
            }
        let unwanted = conditions.sortedLoans.filter { address, loan in
            !loan.isRecalled && loan.node != conditions.raft.id && !conditions.isWanted(loan, of: address)
        }
        for (address, loan) in unwanted { recall(address, loan, conditions, &leaderState, &turn) }
        guard conditions.isSpread, unwanted.isEmpty, isStable, conditions.canHold else { return }
        let leaderAddresses = conditions.addresses.filter {
            (conditions.loans[$0]?.node ?? conditions.raft.id) == conditions.raft.id
        }
        var counts: [NodeID: Int] = [:]
        for loan in conditions.loans.values where loan.node != conditions.raft.id { counts[loan.node, default: 0] += 1 }
        let ready = leaderState.healthySince.filter {
            conditions.now >= $0.value + self.requiredStablePeriod(for: $0.key, leaderState)
        }.keys.sorted { (counts[$0] ?? 0, $0) < (counts[$1] ?? 0, $1) }
        for node in ready where leaderAddresses.count >= (counts[node] ?? 0) + 2 {
            guard let address = leaderAddresses.last(where: { conditions.mayBalance($0, to: node) }) else { continue }
            leaderState.pendingMove = PendingMove(addresses: [address], to: node)
            return (turn.departing, turn.nextHolder) = ([address], node)
        }
        guard let mostLoaded = counts.max(by: { ($0.value, $0.key) < ($1.value, $1.key) }) else { return }
        let surplus = conditions.sortedLoans.last { address, loan in
            guard loan.node == mostLoaded.key, conditions.mayBalance(address, to: conditions.raft.id) else {
                return false
            }
            let leastLoaded = ready.first { conditions.mayBalance(address, to: $0) }
            return mostLoaded.value >= min(leastLoaded.map { counts[$0] ?? 0 } ?? .max, leaderAddresses.count) + 2
        }
        if let (address, loan) = surplus { recall(address, loan, conditions, &leaderState, &turn) }
    }

    /// Advances the lending of the leader's virtual addresses to another node, which starts with moving their clients
    /// away. Returns false once the move is complete or cancelled.
    private func continueMove(
        _ move: PendingMove, _ conditions: Conditions, _ leaderState: inout LeaderState, _ turn: inout Decision
    ) -> Bool {
        let id = conditions.raft.id
        let remaining = conditions.addresses.filter {
            move.addresses.contains($0) && conditions.loans[$0]?.node ?? id == id
        }
        guard !remaining.isEmpty, conditions.usesLoans, leaderState.healthySince[move.to] != nil,
            !conditions.isUpgrading
        else { return false }
        leaderState.pendingMove?.addresses = Set(remaining)
        (turn.departing, turn.nextHolder) = (Set(remaining), move.to)
        // An address that this machine cannot claim has no clients to wait for.
        for address in remaining where conditions.evacuated.contains(address) || conditions.refused.contains(address) {
            propose(address, from: conditions.loans[address], to: .lent(move.to), conditions, &leaderState, &turn)
        }
        return true
    }

    func recall(
        _ address: IPAddress, _ loan: VirtualIPLoan, _ conditions: Conditions, _ leaderState: inout LeaderState,
        _ turn: inout Decision
    ) {
        propose(address, from: loan, to: .recalled(loan.node), conditions, &leaderState, &turn)
    }

    func updatePeerHealth(_ conditions: Conditions, _ leaderState: inout LeaderState) {
        for peer in conditions.raft.peers {
            let isHealthy =
                peer.acceptsLoans && !peer.wantsLongGrant && conditions.raft.membership.contains(peer.id)
                && !conditions.drained.contains(peer.id)
                && conditions.now < peer.lastContact + max(Self.contactTimeout, conditions.raft.longestLease)
            if !isHealthy {
                leaderState.healthySince[peer.id] = nil
            } else if leaderState.healthySince[peer.id] == nil {
                leaderState.healthySince[peer.id] = conditions.now
            }
        }
        let known = Set(conditions.raft.peers.map(\.id))
        leaderState.healthySince = leaderState.healthySince.filter { known.contains($0.key) }
    }

    func requiredStablePeriod(for node: NodeID, _ leaderState: LeaderState) -> Nanoseconds {
        let losses = max(leaderState.losses[node] ?? 0, 1)
        return stablePeriod * min(1 << min(losses - 1, 8), Self.maxBackoffFactor)
    }
}
