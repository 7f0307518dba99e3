import Posix
import Raft
import Testing
import VirtualIP

private let address = IPAddress("10.0.0.100")!
private let (local, peer, third) = (NodeID(1), NodeID(2), NodeID(3))
private let pause: [PlannedMove.Action] = [.endRelease, .blockIngress(.nothing, [])]
private let stay: [PlannedMove.Action] = [.report(.stoppedBorrowing), .forwarding(.stop)] + pause

/// The simulator shows that moves are safe under faults. These tests pin the order of their steps.
@Suite struct DepartureTests {
    enum Trigger: CaseIterable { case transfer, stop }

    private var settings = Self.settings(forwards: false)
    private var now = Instant.zero + .seconds(1)
    private var move: Departure
    private var role = RaftRole.leader
    private var otherLeader = peer
    private var connected = [peer, third]
    private var held = [address]
    private var block = IngressBlockLevel.nothing
    private var loans = VirtualIPLoanTable()
    private var ownedConnections = 1
    private let ownership = AddressOwnershipDriver(AddressOwnership(timing: .lan, supportsAnycast: false))

    init() { move = Departure(.leadership(to: peer), seed: 6, settings, at: now) }

    private static func settings(forwards: Bool) -> PlannedMove.Settings {
        PlannedMove.Settings(
            migratesConnections: true, forwardsConnections: forwards, moveTimeout: .seconds(2),
            drainTimeout: .seconds(10), maxUnblockedWait: .seconds(2), convergenceTime: nil)
    }

    private var raft: RaftCoreStatus {
        let recovered = RecoveredRaftState(initialMembership: Membership(voters: [local, peer, third]))
        var raft = Raft(RaftSettings(id: local, timing: .lan, seed: 1), recovered: recovered, at: .zero).status
        (raft.role, raft.leader, raft.nextLeader) = (role, role == .follower ? otherLeader : local, peer)
        return raft
    }

    private var ownershipConditions: AddressOwnership.Conditions {
        var conditions = AddressOwnership.Conditions(now: now, raft: raft, connected: connected)
        (conditions.addresses, conditions.raft.lending.hasReplayed) = ([address], true)
        return conditions
    }

    /// The first attempt has the ID 7.
    private mutating func prepare(_ trigger: Trigger, forwards: Bool) {
        settings = Self.settings(forwards: forwards)
        if trigger == .transfer { return }
        ownership.withState { [settings, now] in $0.requestStop(settings, mayAwaitVoters: true, at: now) }
        _ = ownership.turn(ownershipConditions, VirtualIPClaimDriver(provider: ObedientProvider()))
        move = Departure(ownership.withState { $0.move! }, seed: 6, settings, at: now)
    }

    private mutating func turn(after event: PlannedMove.Event? = nil) -> [PlannedMove.Action]? {
        let view = AddressView(
            raft: raft, loans: loans, isDrained: false, connectedPeers: connected, heldAddresses: held,
            isAnycast: false, ingressBlock: block, fence: .kernel, reports: [:])
        let conditions = ownership.withState { $0 }.moveConditions(view, settings, owned: ownedConnections, at: now)
        let actions = move.turn(event, conditions)
        for case .blockIngress(let level, _) in actions ?? [] { block = level }
        return actions?.filter { $0 != .stopRoutedForwarding }
    }

    /// Lets time pass until the step ends, and returns how long that took.
    @discardableResult
    private mutating func wait(for expected: [PlannedMove.Action], at place: SourceLocation = #_sourceLocation)
        -> Nanoseconds
    {
        let start = now
        var actions = turn()
        while actions == nil, now < start + .seconds(40) {
            now = move.nextTurn(after: now)
            actions = turn()
        }
        #expect(actions == expected, sourceLocation: place)
        return now - start
    }

    private func announcement(_ id: UInt64) -> [PlannedMove.Action] {
        [.forwarding(.announce(move: id, [address], to: peer))]
    }

    /// Takes the address away, in such a way that the ownership counts the loss.
    private mutating func lapse() {
        let controller = VirtualIPClaimDriver(provider: ObedientProvider())
        ownership.configure(addresses: [address], ports: [], controller)
        var conditions = ownershipConditions
        for lease in [
            LeaderLease(term: conditions.raft.term, validUntil: now + .seconds(1), claimableFrom: .zero), nil,
        ] {
            conditions.raft.lease = lease
            _ = ownership.turn(conditions, controller)
        }
        held = []
    }

    // MARK: Forwarding

    /// Completes a forwarding move that has been announced, and returns its handover.
    private mutating func confirmAnnouncement() -> [PlannedMove.Action]? {
        #expect(turn(after: .forwarding(move: move.id, isReady: true)) == [.blockIngress(.newConnections, [address])])
        #expect(turn() == [.forwarding(.complete(move: move.id))])
        return turn(after: .forwarding(move: move.id, isReady: true))
    }

    @Test mutating func aStalledNextHolderGetsAnotherAnnouncement() {
        prepare(.transfer, forwards: true)
        for id: UInt64 in 7...10 {
            #expect(turn() == announcement(id))
            #expect(turn(after: .forwarding(move: id - 1, isReady: true)) == nil)
            #expect(turn(after: .forwarding(move: id, isReady: true)) == [.blockIngress(.newConnections, [address])])
            #expect(turn() == [.forwarding(.complete(move: id))])
            let warning: [PlannedMove.Action] = id < 10 ? [] : [.warn(.announcementTimedOut(peer))]
            #expect(wait(for: [.forwarding(.cancel)] + warning + pause) == .milliseconds(300 + 200 * (id - 7)))
        }
        #expect(turn() == [.report(.ended)], "no stream is cut")
    }

    @Test(arguments: Trigger.allCases) mutating func onlyATransferRepeatsTheLongFirstStep(trigger: Trigger) {
        prepare(trigger, forwards: true)
        #expect(turn() == announcement(7))
        if trigger == .transfer {
            wait(for: [.forwarding(.cancel)] + pause)
            #expect(turn() == announcement(8))
        }
        wait(for: [.forwarding(.cancel), .warn(.announcementTimedOut(peer))] + pause)
        #expect(turn() == [trigger == .stop ? .announce(migratingTo: peer) : .report(.ended)])
    }

    @Test(arguments: Trigger.allCases, [false, true])
    mutating func anAnnouncementIsRepeatedOnceALapseEnds(trigger: Trigger, isLastStep: Bool) {
        prepare(trigger, forwards: true)
        _ = turn()
        if isLastStep {
            _ = turn(after: .forwarding(move: 7, isReady: true))
            #expect(turn() == [.forwarding(.complete(move: 7))])
        }
        lapse()
        #expect(turn() == [.forwarding(.cancel)] + pause)
        now = now + .milliseconds(500)
        #expect(turn() == nil)
        held = [address]
        #expect(turn() == announcement(8))
    }

    @Test mutating func aRefusalAfterALapseCausesNoFallback() {
        prepare(.transfer, forwards: true)
        _ = turn()
        lapse()
        held = [address]
        #expect(turn(after: .forwarding(move: 7, isReady: false)) == [.forwarding(.cancel)] + pause)
        wait(for: announcement(8))
    }

    @Test mutating func interruptionsEndATransferOnlyAtItsDeadline() {
        prepare(.transfer, forwards: true)
        for id: UInt64 in 7...12 {
            wait(for: announcement(id))
            lapse()
            (held, now) = ([address], now + .seconds(2))
            #expect(turn() == [.forwarding(.cancel)] + pause)
        }
        wait(for: [.report(.ended)])
    }

    // MARK: Stops

    @Test(arguments: [8, 20] as [UInt64]) mutating func aStopForwardsOnlyIfItHasTime(after seconds: UInt64) {
        prepare(.stop, forwards: true)
        now = now + .seconds(seconds)
        #expect(turn() == (seconds == 8 ? announcement(7) : [.announce(migratingTo: peer)]))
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
        prepare(.stop, forwards: true)
        _ = turn()
        #expect(regainAfterHandover(as: .follower) == pause)
        wait(for: announcement(8))
        #expect(confirmAnnouncement() == [.report(.stoppedBorrowing)])
        held = []
        wait(for: stay)
        #expect(turn() == nil)
        ownedConnections = 0
        #expect(turn() == [.report(.ended)])
    }

    @Test mutating func aStoppingLeaderThatIsElectedAgainStartsOverThreeTimes() {
        prepare(.stop, forwards: true)
        _ = turn()
        for id: UInt64 in 8...10 {
            #expect(regainAfterHandover(as: .leader) == pause)
            wait(for: announcement(id))
        }
        #expect(regainAfterHandover(as: .leader) == [.report(.ended)])
    }

    @Test mutating func aStopLeavesNoConnectionsBehindOnceItsSuccessorHasHandedBack() {
        prepare(.stop, forwards: true)
        (role, held) = (.follower, [])
        #expect(turn() == stay)
        (role, held) = (.leader, [address])
        #expect(turn() == pause)
        wait(for: [.announce(migratingTo: peer)])
    }

    enum Step: CaseIterable { case announcing, awaitingRequests, handingOver }

    @Test(arguments: Step.allCases) mutating func aStoppingBorrowerThatIsElectedTransfersLeadership(during step: Step) {
        role = .follower
        prepare(.stop, forwards: true)
        _ = turn()
        if step == .awaitingRequests {
            _ = turn(after: .forwarding(move: 7, isReady: false))
            #expect(turn() == [.announce(migratingTo: peer)])
        }
        if step == .handingOver { #expect(confirmAnnouncement() == [.report(.stoppedBorrowing)]) }
        role = .leader
        #expect(turn() == (step == .awaitingRequests ? [] : [.forwarding(.cancel)]) + pause)
        wait(for: announcement(move.id + 1))
        #expect(confirmAnnouncement() == [.transferLeadership(to: peer)])
    }

    @Test mutating func aStopThatHasOfferedItsConnectionsDoesNotForwardThemLater() {
        prepare(.stop, forwards: true)
        _ = turn()
        #expect(turn(after: .forwarding(move: 7, isReady: false)) == [.forwarding(.cancel)] + pause)
        offer()
        #expect(turn(after: .acknowledged(move: 8, by: peer))?.last == .transferLeadership(to: peer))
        role = .follower
        _ = turn()
        lapse()
        (role, held) = (.leader, [address])
        #expect(turn() == pause)
        wait(for: [.announce(migratingTo: peer)])
    }

    @Test mutating func aStoppingBorrowerFollowsANewLeader() {
        role = .follower
        prepare(.stop, forwards: false)
        #expect(turn() == [.announce(migratingTo: peer)])
        otherLeader = third
        #expect(turn() == pause)
        wait(for: [.announce(migratingTo: third)])
    }

    @Test(arguments: [false, true]) mutating func aStopKeepsALongLoanUntilANewLeaderMayClaimIt(isLong: Bool) {
        role = .follower
        loans = VirtualIPLoanTable([address: VirtualIPLoan(local, allowsLongGrants: isLong, number: 1)])
        prepare(.stop, forwards: true)
        if isLong { #expect(turn() == pause) }
        let delay = wait(for: announcement(7))
        #expect(delay == (isLong ? raft.lending.maxLongGrantDuration + .milliseconds(100) : .zero))
    }

    @Test(arguments: [false, true]) mutating func aStopThatTheQuorumNeedsServesUntilTheVoterReturns(returns: Bool) {
        prepare(.stop, forwards: true)
        (role, held, connected) = (.follower, [], [peer])
        #expect(turn() == stay)
        (ownedConnections, now) = (0, now + .seconds(3))
        #expect(turn() == stay + [.reportWaitForVoter])
        (role, held) = (.leader, [address])
        #expect(turn() == nil)
        if returns { connected = [peer, third] }
        #expect(wait(for: returns ? pause : [.report(.ended)]) == .seconds(returns ? 0 : 3))
    }

    // MARK: Requests in flight

    @Test(arguments: [RaftRole.leader, .preCandidate, .follower])
    mutating func requestsKeepTheirTimeThroughALapse(roleInLapse: RaftRole) {
        if roleInLapse == .follower {
            (role, loans) = (
                .follower, VirtualIPLoanTable([address: VirtualIPLoan(local, isRecalled: true, number: 1)])
            )
        }
        prepare(.stop, forwards: false)
        #expect(turn() == [.announce(migratingTo: peer)])
        (role, held) = (roleInLapse, [])
        #expect(turn() == pause)
        now = now + .seconds(4)
        #expect(turn() == nil)
        (role, held) = (roleInLapse == .follower ? .follower : .leader, [address])
        #expect(turn() == [.announce(migratingTo: peer)])
        #expect(wait(for: [.blockIngress(.newConnections, [address])]) == .seconds(6))
    }

    @Test mutating func aTransferEndsOnceALapseIsFinal() {
        _ = turn()
        (role, held) = (.follower, [])
        #expect(turn() == pause)
        #expect(wait(for: pause) == .milliseconds(100))
        #expect(turn() == [.report(.ended)])
    }

    @Test mutating func requestsThatStartDuringALongWaitGetTheRestOfTheTimeout() {
        let start = now
        _ = turn()
        now = now + .seconds(1)
        #expect(turn(after: .clientsReady) == [.announce(migratingTo: peer)])
        #expect(wait(for: [.blockIngress(.newConnections, [address])]) == .seconds(1))
        #expect(turn() == [.releaseConnections(overdueSince: start, idleDeadline: start + .milliseconds(2400))])
    }

    // MARK: Migration

    private mutating func offer(lapses: Bool = false) {
        #expect(turn() == [.announce(migratingTo: peer)])
        #expect(turn() == nil)
        #expect(turn(after: .clientsReady) == [.blockIngress(.newConnections, [address])])
        let idleDeadline = now + .milliseconds(400)
        #expect(turn() == [.releaseConnections(overdueSince: .zero, idleDeadline: idleDeadline)])
        if lapses { held = [] }
        #expect(turn(after: .clientsReady) == [.blockIngress(.everything, [address])])
        held = [address]
        #expect(turn() == [.export(resetsOpenConnections: false), .reportCutRequests(includingOpenConnections: false)])
        var export = PlannedMove.Export()
        (export.released, export.captured, export.closedByClients) = (6, 3, 2)
        #expect(turn(after: .exported(export)) == [.countLost(1), .exported(.offer(to: peer))])
    }

    @Test mutating func connectionsMigrateBeforeLeadershipMoves() {
        offer()
        #expect(turn(after: .acknowledged(move: 6, by: peer)) == nil)
        #expect(turn(after: .acknowledged(move: 7, by: third)) == nil)
        #expect(
            turn(after: .acknowledged(move: 7, by: peer)) == [
                .exported(.retainRecords(at: peer)), .transferLeadership(to: peer),
            ])
        #expect(turn(after: .transferRefused(move: 6)) == nil)
        (role, held) = (.follower, [])
        #expect(turn() == [.exported(.discard), .endRelease] + pause)
        #expect(turn() == [.report(.ended)])
    }

    /// Lets the offer time out, and withdraws it.
    private mutating func withdrawOffer(reply: PlannedMove.Event?, isOnlyCopy: Bool) {
        wait(for: [.warn(.offerTimedOut(peer)), .exported(.withdrawOffer(from: peer))])
        let unblocking: [PlannedMove.Action] = [.blockIngress(.newConnections, [address])]
        if reply == nil { wait(for: unblocking) } else { #expect(turn(after: reply) == unblocking) }
        #expect(turn() == [.endRelease, .exported(.resume(isOnlyCopy: isOnlyCopy))] + pause)
    }

    @Test mutating func silentRecipientGetsNoSecondOffer() {
        offer()
        withdrawOffer(reply: nil, isOnlyCopy: false)
        #expect(turn() == [.announce(migratingTo: nil)])
    }

    @Test(arguments: [false, true]) mutating func lostOfferIsRepeatedOnceWithAnotherID(hasArrived: Bool) {
        let endOfWait = now + .seconds(2)
        for id: UInt64 in 7...8 {
            offer()
            #expect(move.id == id)
            #expect(turn(after: .acknowledged(move: id - 1, by: peer)) == nil)
            withdrawOffer(
                reply: hasArrived ? .discarded(move: id, by: peer) : .neverReceived(move: id, by: peer),
                isOnlyCopy: true)
        }
        #expect(turn() == [.announce(migratingTo: nil)])
        wait(for: [.startRoutedForwarding([address]), .blockIngress(.newConnections, [address])])
        #expect(now == endOfWait)
    }

    @Test(arguments: [false, true]) mutating func afterALapseOnlyARecipientThatKnowsTheOfferCanConfirm(knows: Bool) {
        offer(lapses: true)
        withdrawOffer(
            reply: knows ? .discarded(move: 7, by: peer) : .neverReceived(move: 7, by: peer), isOnlyCopy: knows)
    }

    @Test mutating func offerStandsIfTheAddressIsLost() {
        offer()
        held = []
        wait(for: [.warn(.offerTimedOut(peer)), .blockIngress(.newConnections, [address])])
        #expect(turn()?.contains(.exported(.abandon(offeredTo: peer))) == true)
    }

    @Test(arguments: [false, true]) mutating func transferThatRaftAbortsIsRolledBack(isConfirmed: Bool) {
        offer()
        _ = turn(after: .acknowledged(move: 7, by: peer))
        wait(for: [.exported(.withdrawOffer(from: peer))])
        #expect(turn() == nil, "the recipient still trusts its copies")
        if !isConfirmed { now = move.nextTurn(after: now) }
        let reply: PlannedMove.Event? = isConfirmed ? .discarded(move: 7, by: peer) : nil
        #expect(turn(after: reply) == [.blockIngress(.newConnections, [address])])
        #expect(turn() == [.endRelease, .exported(.resume(isOnlyCopy: isConfirmed)), .warn(.handoverTimedOut)] + pause)
        #expect(turn() == [.report(.ended)])
    }

    // MARK: Loans

    @Test(arguments: [false, true]) mutating func aLoanWaitsOnceForANextHolderThatIsAway(isStillWanted: Bool) {
        (role, connected) = (.follower, [])
        var conditions = ownershipConditions
        conditions.raft.borrowed = LoansFromLeader(
            grant: LoanGrantID(term: conditions.raft.term, round: 1), resources: [LendableResourceID(address)],
            validUntil: .zero + .seconds(100))
        (conditions.isSpread, conditions.connected) = (true, [peer])
        let controller = VirtualIPClaimDriver(provider: ObedientProvider())
        ownership.configure(addresses: [address], ports: [], controller)
        for isRecalled in [false, true] {
            conditions.loans = [address: VirtualIPLoan(local, isRecalled: isRecalled, number: 1)]
            _ = ownership.turn(conditions, controller)
        }
        move = Departure(.loan(LoanMove([address], to: peer)), seed: 6, settings, at: now)
        #expect(turn() == pause)
        conditions.loans[address]?.isRecalled = isStillWanted
        _ = ownership.turn(conditions, controller)
        #expect(wait(for: isStillWanted ? [.announce(migratingTo: nil)] : pause) == .milliseconds(250))
    }
}
