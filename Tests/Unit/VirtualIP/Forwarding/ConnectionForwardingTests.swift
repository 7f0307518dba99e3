import Posix
import Raft
import Testing
import VirtualIP

private let address = IPAddress("10.0.0.100")!
private let secondAddress = IPAddress("10.0.0.101")!

/// The simulator covers faults and timing. It has no half-open sockets and no firewalls.
@Suite struct ConnectionForwardingTests {
    private let ids = [NodeID(1), NodeID(2)]
    private var nodes = [UInt64(1), 2].map { ConnectionForwarding(timing: .lan, isUpgrade: false, seed: $0 << 40) }
    private var sockets: [Set<TCPFlow>] = [[], []]
    /// The connections that each node's kernel would forward to the other.
    private var forwarded: [Set<TCPFlow>] = [[], []]
    private var halfOpen: Set<TCPFlow> = []
    private var now = Instant.zero + .seconds(1)
    private var drops: [ConnectionSelection] = []
    private var dropsBeforeDrain: [ConnectionSelection]?
    private var obstacles: [ConnectionForwarding.MoveObstacle?] = []
    private var losesCommits = false
    private var losesConfirmations = false
    /// For each batch that its owner has finished, whether the holder had confirmed it.
    private var finishedExports: [Bool] = []
    private var offLink: [Set<TCPFlow>] = [[], []]
    private var aborted: Set<TCPFlow> = []
    private var resets: Set<TCPFlow> = []
    private var grantEnd = Instant.zero
    private var rules: [ConnectionForwarding.Rules?] = [nil, nil]
    private var tolerance = Nanoseconds.seconds(1)
    private var lendsAddresses = true
    /// Peers that get records of connections, but never answer.
    private var silentPeers: [NodeID] = []
    private var delays: [Nanoseconds] = [.zero, .zero]
    private var delayed: [(event: ConnectionForwarding.Event, receiver: Int, at: Instant)] = []
    private var adoptions: [Bool] = []
    private var reports: [NodeID: AddressView.Report] = [:]
    /// Whether the lease is long, and the other node answers its heartbeats.
    private var hearsPeerUnderLongLease = false
    private var lastHeartbeat: Instant?
    private var withoutCarrier: Set<NodeID> = []
    /// The addresses whose interface has no carrier on the first node.
    private var unplugged: [IPAddress] = []
    private var leader: NodeID?
    private var losesFrames: Bool = false
    private var holdsWithoutQuorum = false

    init() {
        for index in 0...1 { handle(.configured([address]), on: index) }
        gain(on: 0)
    }

    private static func flow(_ port: UInt16, to address: IPAddress = address) -> TCPFlow {
        TCPFlow(local: SocketAddress(ip: address, port: 443), peer: SocketAddress(ip: IPAddress(v4: 1), port: port))
    }

    private func conditions(of index: Int) -> ConnectionForwarding.Conditions {
        let recovered = RecoveredRaftState(initialMembership: Membership(voters: ids + [NodeID(3)]))
        var raft = Raft(RaftSettings(id: ids[index], timing: .lan, seed: 1), recovered: recovered, at: .zero).status
        if let lastHeartbeat { raft.leaderContact = (ids[1 - index], lastHeartbeat) }
        raft.leader = leader
        if hearsPeerUnderLongLease {
            raft.longLeaseEnd = now + .seconds(2)
            raft.peers = [.init(id: ids[1 - index], matched: .zero, lastContact: now, isReceivingSnapshot: false)]
        }
        let view = AddressView(
            raft: raft, loans: VirtualIPLoanTable(), isDrained: false, connectedPeers: [ids[1 - index]] + silentPeers,
            heldAddresses: [], isAnycast: false, ingressBlock: .nothing, fence: .kernel, reports: reports)
        var policy = ConnectionForwarding.Policy(
            pauseTolerance: tolerance, ownerTimeout: .seconds(60), stopTimeout: .seconds(10), isStale: false)
        (policy.lendsAddresses, policy.forwardingPeers) = (lendsAddresses, Set(ids).subtracting(withoutCarrier))
        policy.holdsWithoutQuorum = holdsWithoutQuorum
        policy.unusableInterfaces[ids[0]] =
            unplugged.isEmpty ? nil : NodeImpairment(.unusableInterface, addresses: unplugged)
        let mac = EthernetAddress([UInt8(index)])
        var links: [IPAddress: EthernetAddress] =
            withoutCarrier.contains(ids[index]) ? [:] : [address: mac, secondAddress: mac]
        for address in unplugged where index == 0 { links[address] = nil }
        return ConnectionForwarding.Conditions(
            now: now, cluster: view, policy: policy, links: links,
            isFromThisMachine: offLink[index].contains,
            listConnections: { [sockets] address in sockets[index].filter { $0.local.ip == address } },
            listNewConnections: { _ in [] }, isHalfOpen: halfOpen.contains)
    }

    /// Delivers all messages and probes that follow from the event.
    private mutating func handle(_ event: ConnectionForwarding.Event, on index: Int) {
        var pending = [(event, index)]
        while !pending.isEmpty {
            let (event, index) = pending.removeFirst()
            for action in nodes[index].turn([event], conditions(of: index)) {
                switch action {
                case .send(.batchCommitted, _) where losesCommits: break
                case .send(.batchAdopted, _) where losesConfirmations: break
                case .finishExport(_, let holder): finishedExports.append(holder != nil)
                case .send(_, let node) where silentPeers.contains(node): break
                case .send(let message, _) where delays[index] > .zero:
                    delayed.append((.message(message, from: ids[index]), 1 - index, now + delays[index]))
                case .abort(let flows): aborted.formUnion(flows)
                case .reset(let records): resets.formUnion(records.map(\.flow))
                case .grant(_, let end): grantEnd = end
                case .setRules(let current): rules[index] = current.first
                case .export(let batch):
                    let offered = ConnectionForwarding.Batch(id: batch.id, address: address, peer: ids[index])
                    pending += [
                        (.exported([Self.flow(1)], timeout: .seconds(1)), index), (.offered(offered), 1 - index),
                    ]
                case .restore(let batch): pending.append((.restored(batch, [Self.flow(1)]), index))
                case .adopt(_, let onlyTLS): adoptions.append(onlyTLS)
                case .send(let message, _): pending.append((.message(message, from: ids[index]), 1 - index))
                case .sendProbes where losesFrames: break
                case .sendProbes(let nonce, let targets):
                    pending += targets.keys.map { (.probeArrived(nonce: nonce, for: $0), 1 - index) }
                case .changeFlows(_, _, let added, let removed):
                    forwarded[index] = forwarded[index].subtracting(removed).union(added)
                case .reportMove(_, let obstacle): obstacles.append(obstacle)
                case .drop(let selection): drops.append(selection)
                case .setDrain(let drain) where !drain.addresses.isEmpty: dropsBeforeDrain = dropsBeforeDrain ?? drops
                default: break
                }
            }
        }
    }

    private mutating func gainSecondAddress() {
        for index in 0...1 { handle(.configured([address, secondAddress]), on: index) }
        handle(.held([address, secondAddress]), on: 0)
        handle(.rebuilt(secondAddress, restored: [], remaining: []), on: 0)
        pass(milliseconds: 2000)
    }

    private mutating func move(from index: Int) {
        handle(.move(.announce(move: 7, [address], to: ids[1 - index])), on: index)
        handle(.move(.complete(move: 7)), on: index)
    }

    private mutating func gain(on index: Int) {
        handle(.held([address]), on: index)
        handle(.rebuilt(address, restored: [], remaining: []), on: index)
    }

    private mutating func pass(milliseconds: Int, on running: [Int] = [0, 1]) {
        for _ in 0..<milliseconds / 20 {
            now = now + .milliseconds(20)
            while let due = delayed.firstIndex(where: { $0.at <= now }) {
                let (event, receiver, _) = delayed.remove(at: due)
                handle(event, on: receiver)
            }
            for index in running { handle(.conceded([]), on: index) }
        }
    }

    @Test mutating func relayedSYNDoesNotDisplaceTheConnectionOfAReturningOwner() {
        (sockets, halfOpen) = ([[Self.flow(1), Self.flow(2)], [Self.flow(1), Self.flow(2)]], [Self.flow(1)])
        gain(on: 1)
        handle(.held([]), on: 0)
        #expect(forwarded[1] == [Self.flow(1)])
        #expect(drops.contains(.flows(address, [Self.flow(2)])))
    }

    @Test mutating func aRebuildStaysFinalAfterALapseOfTheHolder() {
        sockets[0] = [Self.flow(1), Self.flow(2)]
        handle(.held([address]), on: 1)
        handle(.rebuilt(address, restored: [Self.flow(1)], remaining: []), on: 1)
        handle(.held([]), on: 1)
        gain(on: 1)
        handle(.held([]), on: 0)
        #expect(forwarded[1] == [Self.flow(2)])
        #expect(drops.contains(.flows(address, [Self.flow(1)])))
    }

    @Test mutating func ownerSurvivesABriefTenureThatItReportsLate() {
        sockets[0] = [Self.flow(1)]
        move(from: 0)
        handle(.held([]), on: 0)
        gain(on: 1)
        pass(milliseconds: 2000)
        handle(.held([]), on: 1)
        gain(on: 1)
        gain(on: 0)
        handle(.held([]), on: 0)
        #expect(forwarded[1] == [Self.flow(1)])
        #expect(!drops.contains(.all([address])))
    }

    @Test mutating func holderDoesNotListItsHalfOpenCopyOfAnOwnersConnection() {
        sockets[0] = [Self.flow(1)]
        move(from: 0)
        handle(.held([]), on: 0)
        handle(.held([address]), on: 1)
        sockets[1] = [Self.flow(1), Self.flow(2)]
        move(from: 1)
        #expect(obstacles == [nil, nil, nil, nil])
        #expect(forwarded == [[Self.flow(2)], [Self.flow(1)]])
    }

    @Test(arguments: [false, true]) mutating func lostCommitIsRepeated(afterLossOfAddress: Bool) {
        sockets[0] = [Self.flow(1), Self.flow(2)]
        move(from: 0)
        handle(.held([]), on: 0)
        gain(on: 1)
        losesCommits = true
        handle(.released(address), on: 0)
        if afterLossOfAddress { handle(.held([]), on: 1) }
        pass(milliseconds: 700)
        #expect(adoptions == [])
        losesCommits = false
        pass(milliseconds: 200)
        #expect(adoptions == [afterLossOfAddress])
    }

    @Test mutating func lostConfirmationOfABatchIsRepeated() {
        makeOwner()
        losesConfirmations = true
        handle(.released(address), on: 0)
        #expect(adoptions == [false] && finishedExports == [])
        losesConfirmations = false
        pass(milliseconds: 60)
        #expect(adoptions == [false] && finishedExports == [true])
    }

    private mutating func makeOwner() {
        sockets[0] = [Self.flow(1)]
        move(from: 0)
        handle(.held([]), on: 0)
        gain(on: 1)
        pass(milliseconds: 100)
    }

    @Test mutating func newProcessOfAnOwnerKeepsItsConnectionsWhileItProbes() {
        makeOwner()
        nodes[0] = ConnectionForwarding(timing: .lan, isUpgrade: true, seed: 3 << 40)
        _ = nodes[0].turn([.configured([address])], conditions(of: 0))
        now = now + .milliseconds(20)
        reports = [ids[1]: ([address], now)]
        handle(.message(.hello, from: ids[1]), on: 0)
        pass(milliseconds: 3000)
        #expect(drops == [] && forwarded[1] == [Self.flow(1)])
    }

    @Test(arguments: [false, true]) mutating func holderWaitsLongerForAnOwnerThatUpgrades(upgrades: Bool) {
        makeOwner()
        if upgrades { handle(.message(.upgrading, from: ids[0]), on: 1) }
        var rebuilt: Set<TCPFlow> = []
        for milliseconds in stride(from: 20, through: 3500, by: 20) {
            now = now + .milliseconds(20)
            for case .rebuild(let flows, _) in nodes[1].turn([], conditions(of: 1)) { rebuilt.formUnion(flows) }
            if milliseconds == 2000 { #expect(rebuilt.isEmpty == upgrades) }
        }
        #expect(rebuilt == [Self.flow(1)])
    }

    @Test(arguments: [ConnectionForwarding.Event.upgrading, .message(.upgrading, from: NodeID(2))])
    mutating func noBatchStartsWhileEitherEndUpgrades(event: ConnectionForwarding.Event) {
        makeOwner()
        handle(event, on: 0)
        handle(.released(address), on: 0)
        #expect(adoptions == [])
        pass(milliseconds: 2100)
        handle(.released(address), on: 0)
        #expect(adoptions == [false])
    }

    @Test mutating func stoppingNodeWithoutASuccessorDropsItsConnections() {
        sockets[0] = [Self.flow(1)]
        handle(.held([]), on: 0)
        pass(milliseconds: 2000)
        #expect(nodes[0].status.ownedConnections == 1)
        handle(.move(.stop), on: 0)
        pass(milliseconds: 20)
        #expect(drops.contains(.all([address])) && nodes[0].status.ownedConnections == 0)
    }

    @Test mutating func nodeWhoseFirewallDropsForwardedPacketsKeepsNoConnections() {
        #expect(nodes[0].keptAddresses == [address])
        handle(.inputFiltered, on: 0)
        move(from: 0)
        #expect(obstacles == [.firewall])
        #expect(nodes[0].keptAddresses == [])
        #expect(nodes[0].status.obstacle?.contains("fib daddr type") == true)
    }

    @Test(arguments: [false, true]) mutating func slowLinkLengthensGrantsOnceAllPeersHaveTheList(oneLacksIt: Bool) {
        (sockets[0], silentPeers) = ([Self.flow(1)], oneLacksIt ? [NodeID(3)] : [])
        delays = [.milliseconds(100), .milliseconds(100)]
        handle(.move(.announce(move: 7, [address], to: ids[1])), on: 0)
        pass(milliseconds: 240)
        handle(.move(.complete(move: 7)), on: 0)
        pass(milliseconds: 240)
        #expect(obstacles == [nil, nil])
        handle(.held([]), on: 0)
        gain(on: 1)
        pass(milliseconds: 3000)
        #expect((grantEnd > now) == !oneLacksIt)
        pass(milliseconds: 18_000)
        #expect(grantEnd > now && drops == [], "the records of the third node have expired")
        delays = [.zero, .zero]
        pass(milliseconds: 11_000)
        #expect(grantEnd > now && grantEnd <= now + .milliseconds(160))
    }

    @Test(arguments: [false, true]) mutating func ownerAwaitsALateVerdictUnlessTheAddressCanBeLent(lends: Bool) {
        lendsAddresses = lends
        makeOwner()
        delays[1] = .seconds(6)
        pass(milliseconds: 5000)
        #expect(grantEnd < now)
        delays[1] = .zero
        pass(milliseconds: 100)
        #expect(grantEnd > now)
        #expect(drops == (lends ? [.rebuildable(address, among: [Self.flow(1)])] : []))
    }

    @Test(arguments: [0, 1]) mutating func clientOnEitherMachineCostsOnlyItsOwnConnection(machine: Int) {
        (sockets[0], offLink[machine]) = ([Self.flow(1), Self.flow(2)], [Self.flow(2)])
        move(from: 0)
        handle(.held([]), on: 0)
        gain(on: 1)
        pass(milliseconds: 500)
        #expect(obstacles == [nil, nil] && aborted == [], "it may still migrate")
        pass(milliseconds: 600)
        #expect(aborted == [Self.flow(2)] && forwarded[1] == [Self.flow(1)] && grantEnd > now)
    }

    @Test(arguments: [0, 1], [false, true])
    mutating func localClientOfOneAddressCausesTheFallbackOnlyIfNoOtherHasConnections(machine: Int, isAlone: Bool) {
        gainSecondAddress()
        let local = Self.flow(2, to: secondAddress)
        (sockets[0], offLink[machine]) = (isAlone ? [local] : [Self.flow(1), local], [local])
        handle(.move(.announce(move: 7, [address, secondAddress], to: ids[1])), on: 0)
        pass(milliseconds: 100)
        #expect(obstacles == [isAlone ? .localClient(local.peer) : nil])
    }

    @Test(arguments: [false, true])
    mutating func addressWithoutACarrierCausesTheFallbackOnlyIfNoOtherHasConnections(isAlone: Bool) {
        gainSecondAddress()
        sockets[0] = isAlone ? [Self.flow(2, to: secondAddress)] : [Self.flow(1), Self.flow(2, to: secondAddress)]
        unplugged = [secondAddress]
        pass(milliseconds: 3000)
        handle(.move(.announce(move: 7, [address, secondAddress], to: ids[1])), on: 0)
        pass(milliseconds: 100)
        #expect(obstacles == [isAlone ? .noPath(ids[1]) : nil])
    }

    @Test mutating func lapseWithoutASuccessorOnlySuspendsTheConnections() {
        sockets[0] = [Self.flow(1)]
        handle(.held([]), on: 0)
        pass(milliseconds: 15_000)
        #expect(rules[0]?.isSuspended == true)
        gain(on: 0)
        #expect(rules[0]?.isSuspended == false && drops == [] && resets == [])
    }

    @Test mutating func staleCopiesAreDroppedBeforeTheyCanMigrate() {
        sockets[0] = [Self.flow(1)]
        handle(.held([]), on: 0)
        gain(on: 1)
        pass(milliseconds: 100)
        #expect(dropsBeforeDrain == [.rebuildable(address, among: sockets[0])])
    }

    @Test mutating func resumedConnectionsThatAMissedSuccessorCouldRebuildEnd() {
        sockets = [[Self.flow(1), Self.flow(2)], [Self.flow(1)]]
        handle(.held([]), on: 0)
        delays = [.seconds(60), .seconds(60)]
        gain(on: 1)
        pass(milliseconds: 200)
        gain(on: 0)
        #expect(drops == [])
        delays = [.zero, .zero]
        handle(.held([]), on: 1)
        #expect(drops.contains(.rebuildable(address, among: sockets[0])))
        #expect(forwarded[0] == [])
    }

    @Test(arguments: [false, true], [100, 600])
    mutating func aLapseInWhichANodeCouldHoldAloneEndsWhatItCouldRebuild(holds: Bool, lapse: Int) {
        (sockets[0], holdsWithoutQuorum) = ([Self.flow(1)], holds)
        handle(.held([]), on: 0)
        pass(milliseconds: lapse)
        gain(on: 0)
        #expect(drops == (holds && lapse >= 500 ? [.rebuildable(address, among: sockets[0])] : []))
    }

    /// A paused process notices its lapse late, so the lapse looks brief.
    @Test(arguments: [false, true], [false, true])
    mutating func aPeerThatHasRestartedMayHaveHeldAlone(holds: Bool, isHeardBeforeReturn: Bool) {
        (sockets[0], holdsWithoutQuorum) = ([Self.flow(1)], holds)
        pass(milliseconds: 100)
        handle(.held([]), on: 0)
        if !isHeardBeforeReturn { gain(on: 0) }
        nodes[1] = ConnectionForwarding(timing: .lan, isUpgrade: false, seed: 3 << 40)
        handle(.configured([address]), on: 1)
        pass(milliseconds: 100)
        if isHeardBeforeReturn { gain(on: 0) }
        #expect(drops == (holds ? [.rebuildable(address, among: sockets[0])] : []))
    }

    @Test mutating func aSuccessorThatReturnsMuchLaterEndsNoConnection() {
        sockets = [[Self.flow(1), Self.flow(2)], [Self.flow(1)]]
        handle(.held([]), on: 0)
        delays = [.seconds(60), .seconds(60)]
        gain(on: 1)
        pass(milliseconds: 200)
        gain(on: 0)
        pass(milliseconds: 11_000)
        delays = [.zero, .zero]
        handle(.held([]), on: 1)
        #expect(!drops.contains(.rebuildable(address, among: sockets[0])))
    }

    @Test mutating func rebuiltConnectionOutlastsALapseAndTheReturnOfItsFirstNode() {
        sockets = [[Self.flow(1)], [Self.flow(1)]]
        gain(on: 1)
        handle(.held([]), on: 1)
        gain(on: 1)
        handle(.held([]), on: 0)
        #expect(drops.contains(.flows(address, [Self.flow(1)])))
        #expect(!drops.contains(.rebuildable(address, among: [Self.flow(1)])))
    }

    @Test mutating func lapseDuringAMoveIsNoObstacle() {
        sockets[0] = [Self.flow(1)]
        handle(.move(.announce(move: 7, [address], to: ids[1])), on: 0)
        handle(.held([]), on: 0)
        gain(on: 0)
        handle(.move(.complete(move: 7)), on: 0)
        #expect(obstacles == [nil])
    }

    @Test(arguments: [(0, 3000), (2000, 2000), (9000, 1000)])
    mutating func resetsWaitForTheRestOfTheTolerance(silence: Int, wait: Int) {
        (tolerance, delays[0]) = (.seconds(3), .seconds(60))
        pass(milliseconds: silence, on: [1])
        gainAndExpectResets(after: wait)
    }

    @Test(arguments: [(60, 0, 2940), (2000, 0, 1000), (2000, 900, 100), (9000, 200, 800)])
    mutating func aLeadersPauseCountsFromItsLastHeartbeat(silence: Int, election: Int, wait: Int) {
        (tolerance, delays[0], lastHeartbeat) = (.seconds(3), .seconds(60), now)
        pass(milliseconds: silence, on: [1])
        handle(.campaigning(lastTerm: Term(1)), on: 1)
        pass(milliseconds: election, on: [1])
        gainAndExpectResets(after: wait)
    }

    private mutating func gainAndExpectResets(after wait: Int) {
        gain(on: 1)
        handle(.resetting([Self.flow(1)]), on: 1)
        pass(milliseconds: wait - 20, on: [1])
        #expect(resets == [])
        pass(milliseconds: 20, on: [1])
        #expect(resets == [Self.flow(1)])
    }

    private func isHolderSettled(since request: Instant) -> Bool {
        nodes[1].pendingResets.areSettled(since: request, at: now)
    }

    @Test(arguments: [false, true]) mutating func silentOwnerUnsettlesTheHolderUntilItsFateIsKnown(returns: Bool) {
        tolerance = .seconds(3)
        makeOwner()
        let request = now
        #expect(!isHolderSettled(since: request), "the owner may have just failed")
        delays[0] = returns ? .zero : .seconds(60)
        pass(milliseconds: 100)
        #expect(isHolderSettled(since: request) == returns)
        pass(milliseconds: 3000)
        #expect(isHolderSettled(since: request) == returns && forwarded[1].isEmpty != returns)
        pass(milliseconds: 1500)
        #expect(isHolderSettled(since: request))
    }

    @Test mutating func deferredResetsUnsettleTheHolder() {
        delays[0] = .seconds(60)
        gain(on: 1)
        handle(.resetting([Self.flow(1)]), on: 1)
        let request = now
        #expect(!isHolderSettled(since: request) && resets.isEmpty)
        pass(milliseconds: 1100, on: [1])
        #expect(!isHolderSettled(since: request) && !resets.isEmpty)
        pass(milliseconds: 1500, on: [1])
        #expect(isHolderSettled(since: request))
    }

    @Test mutating func killedOwnerIsNotAwaitedForTheWholeTolerance() {
        tolerance = .seconds(3)
        makeOwner()
        delays[0] = .seconds(60)
        handle(.gatewayDied(ids[0]), on: 1)
        pass(milliseconds: 1000, on: [1])
        #expect(forwarded[1] == [])
    }

    @Test(arguments: [false, true]) mutating func heartbeatsProlongTheWaitOnlyForANodeWithACarrier(hasCarrier: Bool) {
        (delays[0], hearsPeerUnderLongLease, withoutCarrier) = (.seconds(60), true, hasCarrier ? [] : [ids[0]])
        gain(on: 1)
        handle(.resetting([Self.flow(1)]), on: 1)
        pass(milliseconds: 1100, on: [1])
        #expect(resets.isEmpty == hasCarrier)
    }

    @Test(arguments: [address, secondAddress])
    mutating func heartbeatsDoNotProlongTheWaitForAnAddressWithoutACarrier(lost: IPAddress) {
        (delays[0], hearsPeerUnderLongLease, unplugged) = (.seconds(60), true, [lost])
        gain(on: 1)
        handle(.resetting([Self.flow(1)]), on: 1)
        pass(milliseconds: 1100, on: [1])
        #expect(resets.isEmpty == (lost != address))
    }

    /// The nodes talk over a second network. The second one holds the address until it loses its carrier too.
    private mutating func failSwitch(milliseconds: Int) {
        (sockets[0], tolerance, withoutCarrier, leader) = ([Self.flow(1)], .seconds(3), [ids[0]], ids[1])
        handle(.held([]), on: 0)
        handle(.campaigning(lastTerm: Term(1)), on: 1)
        gain(on: 1)
        pass(milliseconds: 200)
        withoutCarrier = Set(ids)
        handle(.held([]), on: 1)
        pass(milliseconds: milliseconds)
    }

    private var hasDroppedStreams: Bool { drops.contains { $0.includes(Self.flow(1), isRebuildable: false) } }

    @Test(arguments: [5000, 60_000]) mutating func timeWithoutAHolderCostsNoConnection(milliseconds: Int) {
        failSwitch(milliseconds: milliseconds)
        withoutCarrier = []
        gain(on: 0)
        #expect(!hasDroppedStreams)
    }

    @Test mutating func timeUnderAnotherHolderStillCounts() {
        failSwitch(milliseconds: 5000)
        reports = [ids[1]: ([address], now)]
        pass(milliseconds: 3100)
        reports = [:]
        pass(milliseconds: 1000)
        withoutCarrier = []
        gain(on: 0)
        #expect(hasDroppedStreams)
    }

    @Test(arguments: [0, 2900, 3100]) mutating func holderAwaitsAPeerFromTheReturnOfItsOwnCarrier(lag: Int) {
        failSwitch(milliseconds: 5000)
        handle(.campaigning(lastTerm: Term(2)), on: 1)
        pass(milliseconds: 5000)
        withoutCarrier = [ids[0]]
        gain(on: 1)
        pass(milliseconds: lag)
        withoutCarrier = []
        pass(milliseconds: 100)
        #expect(hasDroppedStreams == (lag > 3000))
        #expect((grantEnd > now) == (lag < 3000))
    }

    @Test mutating func pathStaysOpenWhileARestartedSwitchPassesNoFrames() {
        failSwitch(milliseconds: 2000)
        (withoutCarrier, losesFrames) = ([], true)
        gain(on: 1)
        for milliseconds in stride(from: 1000, through: 40_000, by: 1000) {
            reports = [ids[1]: ([address], now + .seconds(1))]
            pass(milliseconds: 1000)
            if milliseconds == 30_000 { #expect(!hasDroppedStreams && grantEnd > now) }
        }
        #expect(hasDroppedStreams, "the path is blocked for good")
    }
}
