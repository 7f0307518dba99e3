import Posix
import Raft
import Testing
import VirtualIP

private let address = IPAddress("10.0.0.100")!
private let (local, peer, third) = (NodeID(1), NodeID(2), NodeID(3))
private let restart: [PlannedMove.Action] = [.endDeparture, .blockIngress(.nothing, [])]

/// The simulator shows that moves are safe under faults. These tests pin the order of their steps.
@Suite struct PlannedMoveTests {
    private var move = PlannedMove(
        .leadership(to: peer), id: 7,
        PlannedMove.Settings(
            migratesConnections: true, moveTimeout: .seconds(2), drainTimeout: .seconds(10),
            maxUnblockedWait: .seconds(2), convergenceTime: nil))
    private var now = Instant.zero + .seconds(1)
    private var role = RaftRole.leader
    private var otherLeader = peer
    private var held = [address]
    private var block = IngressBlockLevel.nothing
    private var loans = VirtualIPLoanTable()
    private let ownership = AddressOwnershipDriver(AddressOwnership(timing: .lan, supportsAnycast: false))

    private var raft: RaftCoreStatus {
        let recovered = RecoveredRaftState(initialMembership: Membership(voters: [local, peer]))
        var raft = Raft(RaftSettings(id: local, timing: .lan, seed: 1), recovered: recovered, at: .zero).status
        (raft.role, raft.leader, raft.nextLeader) = (role, role == .follower ? otherLeader : local, peer)
        return raft
    }

    private mutating func turn(after event: PlannedMove.Event? = nil) -> [PlannedMove.Action]? {
        let view = AddressView(
            raft: raft, loans: loans, isDrained: false, connectedPeers: [otherLeader], heldAddresses: held,
            isAnycast: false, ingressBlock: block, fence: .kernel, reports: [:])
        if let event { move.record(event) }
        let actions = move.turn(PlannedMove.Conditions(view, ownership.withState { $0 }, at: now))
        for case .blockIngress(let level, _) in actions ?? [] { block = level }
        return actions
    }

    private mutating func timeOut() -> [PlannedMove.Action]? {
        now = move.deadline
        return turn()
    }

    private mutating func prepare(_ purpose: PlannedMove.Purpose, forwards: Bool) {
        let settings = PlannedMove.Settings(
            migratesConnections: true, forwardsConnections: forwards, moveTimeout: .seconds(2),
            drainTimeout: .seconds(10), maxUnblockedWait: .seconds(2), convergenceTime: nil)
        move = PlannedMove(purpose, id: 7, settings)
    }

    /// Takes the address away, in such a way that the ownership counts the loss.
    private mutating func lapse() {
        let controller = VirtualIPClaimDriver(provider: ObedientProvider())
        ownership.configure(addresses: [address], ports: [], controller)
        var conditions = AddressOwnership.Conditions(now: now, raft: raft, connected: [peer])
        (conditions.addresses, conditions.raft.lending.hasReplayed) = ([address], true)
        for lease in [
            LeaderLease(term: conditions.raft.term, validUntil: now + .seconds(1), claimableFrom: .zero), nil,
        ] {
            conditions.raft.lease = lease
            _ = ownership.turn(conditions, controller)
        }
        held = []
    }

    private mutating func offer(hasKeys: Bool = false, lapses: Bool = false) {
        #expect(turn() == [.announce(migratingTo: peer)])
        #expect(turn() == nil)
        #expect(turn(after: .clientsReady) == [.blockIngress(.newConnections, [address])])
        let idleDeadline = now + .milliseconds(400)
        #expect(turn() == [.releaseConnections(overdueSince: .zero, idleDeadline: idleDeadline)])
        if lapses { held = [] }
        #expect(turn(after: .clientsReady) == [.blockIngress(.everything, [address])])
        held = [address]
        #expect(turn() == [.export(resetsOpenConnections: false)])
        var export = PlannedMove.Export()
        (export.released, export.captured, export.closedByClients, export.hasKeys) = (6, 3, 2, hasKeys)
        #expect(
            turn(after: .exported(export))
                == [.countLost(1), .reportCutRequests(includingOpenConnections: false), .exported(.offer(to: peer))])
    }

    @Test mutating func connectionsMigrateBeforeLeadershipMoves() {
        offer()
        #expect(turn(after: .acknowledged(move: 6, by: peer)) == nil)
        #expect(turn(after: .acknowledged(move: 7, by: NodeID(3))) == nil)
        #expect(
            turn(after: .acknowledged(move: 7, by: peer)) == [
                .exported(.retainRecords(at: peer)), .transferLeadership(to: peer),
            ])
        #expect(turn(after: .transferRefused(move: 6)) == nil)
        (role, held) = (.follower, [])
        #expect(turn() == [.exported(.discard), .endDeparture, .blockIngress(.nothing, [])])
        #expect(turn() == [.stopRoutedForwarding, .endDeparture, .report(.ended)])
    }

    @Test mutating func aStalledNextHolderGetsAnotherAnnouncement() {
        prepare(.leadership(to: peer), forwards: true)
        #expect(turn() == [.forwarding(.announce(move: 7, [address], to: peer))])
        for id: UInt64 in 7...10 {
            #expect(turn(after: .forwarding(move: id - 1, isReady: true)) == nil)
            #expect(turn(after: .forwarding(move: id, isReady: true)) == [.blockIngress(.newConnections, [address])])
            #expect(turn() == [.forwarding(.complete(move: id))])
            let repetition: [PlannedMove.Action] = [
                .blockIngress(.nothing, []), .forwarding(.announce(move: id + 1, [address], to: peer)),
            ]
            let failure: [PlannedMove.Action] = [
                .warn(.announcementTimedOut(peer)), .forwarding(.cancel), .blockIngress(.nothing, []),
            ]
            #expect(move.deadline == now + .milliseconds(300 + 200 * (id - 7)))
            #expect(timeOut() == (id < 10 ? repetition : failure))
        }
        #expect(turn() == [.stopRoutedForwarding, .endDeparture, .report(.ended)], "no stream is cut")
    }

    @Test(arguments: [PlannedMove.Purpose.leadership(to: peer), .stop(votingFor: [])], [false, true])
    mutating func anAnnouncementIsRepeatedAsSoonAsALapseEnds(purpose: PlannedMove.Purpose, isLastStep: Bool) {
        prepare(purpose, forwards: true)
        _ = turn()
        if isLastStep {
            _ = turn(after: .forwarding(move: 7, isReady: true))
            #expect(turn() == [.forwarding(.complete(move: 7))])
        }
        lapse()
        #expect(turn() == nil)
        held = [address]
        #expect(turn() == [.blockIngress(.nothing, []), .forwarding(.announce(move: 8, [address], to: peer))])
        #expect(turn() == nil)
    }

    /// Lets a stop learn during a lapse that its address has left, and returns what it does when that is back.
    private mutating func regainDuringAStop(after time: Nanoseconds) -> [PlannedMove.Action]? {
        prepare(.stop(votingFor: []), forwards: true)
        _ = turn()
        lapse()
        _ = turn(after: .forwarding(move: 7, isReady: false))
        #expect(move.phase == .awaitingOwnedConnections)
        (held, now) = ([address], now + time)
        return turn(after: .clientsReady)
    }

    @Test mutating func aStopStillForwardsAfterABriefLapse() {
        #expect(regainDuringAStop(after: .seconds(2)) == [.forwarding(.announce(move: 8, [address], to: peer))])
        _ = turn(after: .forwarding(move: 8, isReady: true))
        _ = turn()
        #expect(turn(after: .forwarding(move: 8, isReady: true)) == [.transferLeadership(to: peer)])
        (role, held) = (.follower, [])
        _ = turn()
        _ = timeOut()
        #expect(move.phase == .awaitingOwnedConnections)
    }

    @Test mutating func aStopThatIsElectedLateHasNoTimeToForwardAgain() {
        #expect(regainDuringAStop(after: .seconds(8)) == [.announce(migratingTo: peer)])
    }

    /// Completes a forwarding move that has been announced, and returns its handover.
    private mutating func confirmAnnouncement() -> [PlannedMove.Action]? {
        #expect(turn(after: .forwarding(move: move.id, isReady: true)) == [.blockIngress(.newConnections, [address])])
        _ = turn()
        return turn(after: .forwarding(move: move.id, isReady: true))
    }

    /// Lets the address leave with a stop's leadership, and return before another node reports it.
    private mutating func regainAfterHandover(as newRole: RaftRole) -> [PlannedMove.Action]? {
        #expect(confirmAnnouncement() == [.transferLeadership(to: peer)])
        role = .follower
        #expect(turn() == [])
        #expect(turn() == nil, "the address has not left yet")
        lapse()
        (role, held) = (newRole, [address])
        return turn()
    }

    @Test mutating func aStoppingLeaderReturnsALoanThatItsSuccessorRenews() {
        prepare(.stop(votingFor: []), forwards: true)
        _ = turn()
        #expect(regainAfterHandover(as: .follower) == restart)
        #expect(timeOut() == [.forwarding(.announce(move: 8, [address], to: peer))])
        #expect(confirmAnnouncement() == [.report(.stoppedBorrowing)])
        held = []
        _ = timeOut()
        #expect(move.phase == .awaitingOwnedConnections)
    }

    @Test mutating func aStoppingLeaderThatIsElectedAgainStartsOverThreeTimes() {
        prepare(.stop(votingFor: []), forwards: true)
        _ = turn()
        for id: UInt64 in 8...10 {
            #expect(regainAfterHandover(as: .leader) == restart)
            #expect(timeOut() == [.forwarding(.announce(move: id, [address], to: peer))])
        }
        #expect(regainAfterHandover(as: .leader) == [.report(.ended)])
    }

    @Test(arguments: [PlannedMove.Phase.announcingConnections, .awaitingRequests, .returningLoans])
    mutating func aStoppingBorrowerThatIsElectedTransfersLeadership(during phase: PlannedMove.Phase) {
        role = .follower
        prepare(.stop(votingFor: []), forwards: true)
        _ = turn()
        if phase == .awaitingRequests { _ = turn(after: .forwarding(move: 7, isReady: false)) }
        if phase == .returningLoans { _ = confirmAnnouncement() }
        #expect(move.phase == phase)
        role = .leader
        #expect(turn() == (phase == .awaitingRequests ? [] : [.forwarding(.cancel)]) + restart)
        #expect(timeOut() == [.forwarding(.announce(move: 8, [address], to: peer))])
        #expect(confirmAnnouncement() == [.transferLeadership(to: peer)])
    }

    @Test mutating func aStopThatHasOfferedItsConnectionsDoesNotForwardThemLater() {
        prepare(.stop(votingFor: []), forwards: true)
        _ = turn()
        move.record(.forwarding(move: 7, isReady: false))
        #expect(turn() == [.forwarding(.cancel), .announce(migratingTo: peer)])
        _ = turn(after: .clientsReady)
        _ = turn()
        _ = turn(after: .clientsReady)
        #expect(turn() == [.export(resetsOpenConnections: false)])
        _ = turn(after: .exported(PlannedMove.Export()))
        #expect(turn(after: .acknowledged(move: 7, by: peer))?.last == .transferLeadership(to: peer))
        role = .follower
        _ = turn()
        lapse()
        (role, held) = (.leader, [address])
        #expect(turn() == restart)
        #expect(timeOut() == [.announce(migratingTo: peer)])
    }

    @Test mutating func aStoppingBorrowerFollowsANewLeader() {
        role = .follower
        prepare(.stop(votingFor: []), forwards: false)
        #expect(turn() == [.announce(migratingTo: peer)])
        otherLeader = third
        #expect(turn() == restart)
        #expect(timeOut() == [.announce(migratingTo: third)])
    }

    @Test(arguments: [false, true]) mutating func aStopKeepsALongLoanUntilANewLeaderMayClaimIt(isLong: Bool) {
        role = .follower
        loans = VirtualIPLoanTable([address: VirtualIPLoan(local, allowsLongGrants: isLong, number: 1)])
        let election = AddressOwnership.Conditions(now: now, raft: raft, connected: [peer])
        _ = ownership.turn(election, VirtualIPClaimDriver(provider: ObedientProvider()))
        now = now + .milliseconds(500)
        prepare(.stop(votingFor: []), forwards: true)
        if isLong {
            #expect(turn() == restart)
            #expect(turn() == nil)
            #expect(move.deadline == election.now + raft.lending.maxLongGrantDuration + .milliseconds(100))
            now = move.deadline
        }
        #expect(turn() == [.forwarding(.announce(move: isLong ? 8 : 7, [address], to: peer))])
    }

    @Test(arguments: [RaftRole.leader, .preCandidate, .follower])
    mutating func requestsKeepTheirTimeUntilALapseIsFinal(roleInLapse: RaftRole) {
        if roleInLapse == .follower {
            (role, loans) = (
                .follower, VirtualIPLoanTable([address: VirtualIPLoan(local, isRecalled: true, number: 1)])
            )
        }
        prepare(.stop(votingFor: []), forwards: false)
        #expect(turn() == [.announce(migratingTo: peer)])
        (role, held) = (roleInLapse, [])
        #expect(turn() == nil)
        (role, loans) = (.follower, VirtualIPLoanTable())
        #expect(turn() == [.blockIngress(.newConnections, [address])])
    }

    @Test mutating func requestsThatStartDuringALongWaitGetTheRestOfTheTimeout() {
        let start = now
        _ = turn()
        now = now + .seconds(1)
        #expect(turn(after: .clientsReady) == [.announce(migratingTo: peer)])
        #expect(timeOut() == [.blockIngress(.newConnections, [address])])
        #expect(now == start + .seconds(2))
        #expect(turn() == [.releaseConnections(overdueSince: start, idleDeadline: start + .milliseconds(2400))])
    }

    /// Lets the offer time out, and returns whether the connections resume as the only copy.
    private mutating func withdrawOffer(reply: PlannedMove.Event?) -> Bool {
        #expect(timeOut() == [.warn(.offerTimedOut(peer)), .exported(.withdrawOffer(from: peer))])
        let withdrawal = reply == nil ? timeOut() : turn(after: reply)
        #expect(withdrawal?.last == .blockIngress(.newConnections, [address]))
        let isOnlyCopy = withdrawal?.contains(.warn(.keysNotDiscarded(peer))) == false
        #expect(
            turn() == [
                .endDeparture, .exported(.resume(isOnlyCopy: isOnlyCopy)), .endDeparture, .blockIngress(.nothing, []),
            ])
        return isOnlyCopy
    }

    @Test mutating func silentRecipientGetsNoSecondOffer() {
        offer(hasKeys: true)
        let isOnlyCopy = withdrawOffer(reply: nil)
        #expect(!isOnlyCopy)
        #expect(turn() == [.announce(migratingTo: nil)])
    }

    @Test(arguments: [false, true]) mutating func lostOfferIsRepeatedOnceWithAnotherID(hasArrived: Bool) {
        var endOfWait = now
        for id: UInt64 in 7...8 {
            endOfWait = now + .seconds(2)
            offer(hasKeys: true)
            #expect(move.id == id)
            #expect(turn(after: .acknowledged(move: id - 1, by: peer)) == nil)
            let isOnlyCopy = withdrawOffer(
                reply: hasArrived ? .discarded(move: id, by: peer) : .neverReceived(move: id, by: peer))
            #expect(isOnlyCopy)
        }
        #expect(turn() == [.announce(migratingTo: nil)])
        #expect(move.deadline == endOfWait)
    }

    @Test(arguments: [false, true]) mutating func afterALapseOnlyARecipientThatKnowsTheOfferCanConfirm(knows: Bool) {
        offer(hasKeys: true, lapses: true)
        let isOnlyCopy = withdrawOffer(reply: knows ? .discarded(move: 7, by: peer) : .neverReceived(move: 7, by: peer))
        #expect(isOnlyCopy == knows)
    }

    @Test mutating func offerStandsIfTheAddressIsLost() {
        offer(hasKeys: true)
        held = []
        #expect(timeOut() == [.warn(.offerTimedOut(peer)), .blockIngress(.newConnections, [address])])
        #expect(turn()?.contains(.exported(.abandon(offeredTo: peer))) == true)
    }

    @Test(arguments: [false, true]) mutating func transferThatRaftAbortsIsRolledBack(isConfirmed: Bool) {
        offer()
        _ = turn(after: .acknowledged(move: 7, by: peer))
        #expect(timeOut() == [.warn(.handoverTimedOut), .exported(.withdrawOffer(from: peer))])
        #expect(turn() == nil, "the recipient still trusts its copies")
        let actions = isConfirmed ? turn(after: .discarded(move: 7, by: peer)) : timeOut()
        #expect(actions == [.blockIngress(.newConnections, [address])])
        #expect(turn()?.contains(.exported(.resume(isOnlyCopy: isConfirmed))) == true)
        #expect(move.phase == .unblocking)
    }
}
