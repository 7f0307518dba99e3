import Posix
import Raft
import Testing
import VirtualIP

private let one = IPAddress("127.0.0.100")!
private let two = IPAddress("127.0.0.101")!
private let lease = LeaderLease(term: Term(3), validUntil: at(140), claimableFrom: .zero)

private func at(_ milliseconds: UInt64) -> Instant { .zero + .milliseconds(milliseconds) }

private let refusal = VirtualIPError("refused", hint: "try elsewhere")

private final class FakeProvider: VirtualIPProvider {
    var present: Set<IPAddress> = []
    var announcements = 0
    var renewals = 0
    var blockedAddresses: [IPAddress] = []
    var ingressBlock = IngressBlockLevel.nothing
    var refusesClaims = false
    var refused: Set<IPAddress> = []
    var refusesReleases = false
    var lost: [IPAddress] = []
    var conflicts: [IPAddress: [UInt8]] = [:]
    var refusesExtensions = false
    var extendsTooLate = false
    var hasCarrier = true
    var fence = VirtualIPFenceKind.kernel
    var extendedUntil = Instant.zero
    var extended: [IPAddress] = []
    var expiryLeadTime: Nanoseconds?

    func configure(addresses: [IPAddress], ports: ServedPorts) {}

    func claim(_ address: IPAddress, until end: Instant) throws(VirtualIPError) {
        if refusesClaims || refused.contains(address) { throw refusal }
        present.insert(address)
    }

    func extend(_ held: [IPAddress], until end: Instant) throws(VirtualIPError) -> Bool {
        if refusesExtensions { throw refusal }
        if extendsTooLate { return false }
        (extended, extendedUntil) = (held, end)
        return true
    }

    func renewLifetimesIfDue() { renewals += 1 }

    func announce(_ address: IPAddress) { announcements += 1 }

    func blockIngress(_ block: IngressBlockLevel, for addresses: [IPAddress]) {
        (self.ingressBlock, blockedAddresses) = (block, addresses)
    }

    func release(_ address: IPAddress) throws(VirtualIPError) {
        if refusesReleases { throw refusal }
        present.remove(address)
    }

    func lostAddresses(among held: [IPAddress]) -> [IPAddress] { held.filter(lost.contains) }
}

@Suite struct VirtualIPManagerTests {
    private let provider = FakeProvider()

    private func manager(_ addresses: [IPAddress] = [one]) -> VirtualIPClaimDriver {
        let manager = VirtualIPClaimDriver(provider: provider)
        manager.configure(addresses: addresses, ports: [80])
        return manager
    }

    @Test func leaderHoldsUntilTheLeaseEnds() {
        let manager = manager([one, two])
        let start = manager.turn(now: at(100), lease: lease)
        #expect(start.didHeldAddressesChange && start.resignation == nil && start.nextDeadline == at(120))
        #expect(provider.present == [one, two])
        #expect(provider.announcements == 4)
        let end = manager.turn(now: at(140), lease: lease)
        #expect(end.didHeldAddressesChange && end.resignation == nil)
        #expect(provider.present == [])
    }

    @Test func aLeaderWithoutAProviderHoldsNothing() {
        let manager = VirtualIPClaimDriver(provider: NullVirtualIPProvider())
        manager.configure(addresses: [one], ports: [80])
        let turn = manager.turn(now: at(100), lease: lease)
        #expect(manager.held == [] && !turn.didHeldAddressesChange && turn.resignation == nil)
    }

    @Test func blocksIngressOnlyForHeldAddresses() {
        let manager = manager()
        manager.blockIngress(.newConnections, for: [one, two])
        #expect(provider.blockedAddresses == [])
        _ = manager.turn(now: at(100), lease: lease)
        manager.blockIngress(.newConnections, for: [one, two])
        #expect(provider.blockedAddresses == [one] && provider.ingressBlock == .newConnections)
        manager.blockIngress(.nothing, for: [])
        #expect(provider.ingressBlock == .nothing)
    }

    @Test func gateIsNotExtendedWhileAllIngressIsBlocked() {
        let manager = manager()
        _ = manager.turn(now: at(100), lease: lease)
        provider.extendedUntil = .zero
        manager.blockIngress(.everything, for: [one, two])
        _ = manager.turn(now: at(110), lease: lease)
        #expect(provider.extendedUntil == .zero)
        manager.blockIngress(.nothing, for: [])
        _ = manager.turn(now: at(111), lease: lease)
        #expect(provider.extendedUntil == lease.validUntil)
    }

    @Test func blocksNewConnectionsShortlyBeforeTheLeaseExpires() {
        provider.expiryLeadTime = .milliseconds(8)
        let manager = manager()
        _ = manager.turn(now: at(120), lease: lease)
        #expect(manager.turn(now: at(121), lease: lease).nextDeadline == at(132))
        #expect(provider.ingressBlock == .nothing)
        #expect(manager.turn(now: at(132), lease: lease).nextDeadline == at(140))
        #expect(provider.ingressBlock == .newConnections && provider.blockedAddresses == [one] && manager.held == [one])
        #expect(manager.turn(now: at(140), lease: lease).didHeldAddressesChange && manager.held == [])
        let next = LeaderLease(term: Term(4), validUntil: at(190), claimableFrom: .zero)
        _ = manager.turn(now: at(150), lease: next)
        #expect(manager.held == [one] && provider.ingressBlock == .nothing)
    }

    @Test func unblocksNewConnectionsWhenTheLeaseIsRenewed() {
        provider.expiryLeadTime = .milliseconds(8)
        let manager = manager()
        _ = manager.turn(now: at(100), lease: lease)
        _ = manager.turn(now: at(133), lease: lease)
        #expect(provider.ingressBlock == .newConnections)
        var extended = lease
        extended.validUntil = at(150)
        #expect(manager.turn(now: at(135), lease: extended).nextDeadline == at(142))
        #expect(provider.ingressBlock == .nothing && provider.extendedUntil == at(150))
    }

    /// During a planned move, the mover decides which packets are blocked.
    @Test func explicitBlockOverridesTheExpiryBlock() {
        provider.expiryLeadTime = .milliseconds(8)
        let manager = manager()
        _ = manager.turn(now: at(100), lease: lease)
        manager.blockIngress(.everything, for: [one])
        _ = manager.turn(now: at(133), lease: lease)
        #expect(provider.ingressBlock == .everything)
        manager.blockIngress(.nothing, for: [])
        #expect(provider.ingressBlock == .nothing)
        _ = manager.turn(now: at(134), lease: lease)
        #expect(provider.ingressBlock == .newConnections)
    }

    @Test func aBlockedAddressIsRenewedWhileTheLeaseLasts() {
        let manager = manager()
        _ = manager.turn(now: at(100), lease: lease)
        manager.blockIngress(.everything, for: [one])
        provider.renewals = 0
        _ = manager.turn(now: at(110), lease: lease)
        #expect(provider.renewals == 1)
        _ = manager.turn(now: at(140), lease: lease)
        #expect(provider.renewals == 1)
    }

    @Test func blockingOneAddressLeavesTheOthersOpen() {
        let manager = manager([one, two])
        _ = manager.turn(now: at(100), lease: lease)
        manager.blockIngress(.everything, for: [one])
        var extended = lease
        extended.validUntil = at(150)
        _ = manager.turn(now: at(110), lease: extended)
        #expect(provider.extended == [two] && provider.extendedUntil == at(150))
        manager.blockIngress(.nothing, for: [])
        _ = manager.turn(now: at(111), lease: extended)
        #expect(provider.extended == [one, two])
    }

    @Test func reclaimedAddressIsNoLongerBlocked() {
        let manager = manager([one, two])
        let borrowed = VirtualIPsToHold.borrowed([two], bootID: 1)
        _ = manager.turn(now: at(100), lease: lease, share: .borrowed([one, two], bootID: 1))
        manager.blockIngress(.everything, for: [one])
        _ = manager.turn(now: at(101), lease: lease, share: borrowed)
        var extended = lease
        extended.validUntil = at(150)
        _ = manager.turn(now: at(110), lease: extended, share: .borrowed([one, two], bootID: 1))
        #expect(provider.extended == [one, two])
    }

    @Test func weakerFenceReleasesEarlier() {
        provider.fence = .guard
        let manager = manager()
        _ = manager.turn(now: at(100), lease: lease)
        #expect(provider.extendedUntil == at(135))
        #expect(manager.turn(now: at(135), lease: lease).didHeldAddressesChange && manager.isClear)
    }

    @Test func leaseExtensionsReachTheProvider() {
        let manager = manager()
        _ = manager.turn(now: at(100), lease: lease)
        #expect(provider.extendedUntil == at(140))
        var extended = lease
        extended.validUntil = at(150)
        _ = manager.turn(now: at(110), lease: extended)
        #expect(provider.extendedUntil == at(150))
    }

    /// An address stays held for as long as the lease is valid, so the next extension is attempted as usual.
    @Test func nextExtensionRecoversFromALateOne() {
        let manager = manager()
        _ = manager.turn(now: at(100), lease: lease)
        provider.extendsTooLate = true
        var extended = lease
        extended.validUntil = at(150)
        let late = manager.turn(now: at(139), lease: extended)
        #expect(late.resignation == nil && manager.held == [one] && provider.extendedUntil == at(140))
        provider.extendsTooLate = false
        #expect(manager.turn(now: at(145), lease: extended).resignation == nil)
        #expect(provider.extendedUntil == at(150) && provider.present == [one])
        provider.extendsTooLate = true
        extended.validUntil = at(160)
        _ = manager.turn(now: at(148), lease: extended)
        #expect(manager.turn(now: at(160), lease: extended).didHeldAddressesChange)
        #expect(provider.present == [])
    }

    @Test func refusedExtensionReleasesForTheRestOfTheTerm() {
        let manager = manager()
        _ = manager.turn(now: at(100), lease: lease)
        provider.refusesExtensions = true
        var extended = lease
        extended.validUntil = at(150)
        #expect(manager.turn(now: at(110), lease: extended).resignation == .leaseExpired)
        #expect(provider.present == [] && manager.isClear)
        provider.refusesExtensions = false
        extended.validUntil = at(160)
        _ = manager.turn(now: at(120), lease: extended)
        #expect(provider.present == [])
    }

    @Test func addressLeftByAKilledProcessIsRemoved() {
        provider.present = [one]
        let manager = manager()
        #expect(provider.present == [])
        #expect(manager.held == [])
    }

    @Test func heldAddressSurvivesAConfigurationThatKeepsIt() {
        let manager = manager()
        _ = manager.turn(now: at(100), lease: lease)
        manager.configure(addresses: [one, two], ports: [80])
        #expect(provider.present == [one])
        #expect(manager.turn(now: at(101), lease: lease).didHeldAddressesChange)
        #expect(provider.present == [one, two])
    }

    @Test func refusedClaimResigns() {
        provider.refusesClaims = true
        let manager = manager()
        let turn = manager.turn(now: at(100), lease: lease)
        #expect(turn.resignation == .claimFailed)
        #expect(!turn.didHeldAddressesChange)
        #expect(manager.held == [])
    }

    @Test func lostAddressIsAddedAgainUnlessItKeepsDisappearing() {
        let manager = manager()
        let long = LeaderLease(term: Term(3), validUntil: at(60_000), claimableFrom: .zero)
        _ = manager.turn(now: at(100), lease: long)
        provider.lost = [one]
        for time in [101, 102, 103, 20_000, 20_001, 20_002] as [UInt64] {
            (provider.present, provider.announcements) = ([], 0)
            let turn = manager.turn(now: at(time), lease: long)
            #expect(turn.resignation == nil && !turn.didHeldAddressesChange && manager.problems == [])
            #expect(provider.present == [one] && provider.announcements > 0)
        }
        #expect(manager.turn(now: at(20_003), lease: long).resignation == .removedExternally)
        #expect(provider.present == [])
    }

    @Test func lostAddressIsNotAddedAfterTheLease() {
        let manager = manager()
        _ = manager.turn(now: at(100), lease: lease)
        (provider.lost, provider.present) = ([one], [])
        #expect(manager.turn(now: at(140), lease: lease).didHeldAddressesChange)
        #expect(provider.present == [])
    }

    @Test func lostAddressIsNotAddedDuringAMove() {
        let manager = manager()
        _ = manager.turn(now: at(100), lease: lease)
        manager.blockIngress(.everything, for: [one])
        provider.lost = [one]
        #expect(manager.turn(now: at(101), lease: lease).resignation == .removedExternally)
        #expect(provider.present == [])
    }

    @Test func refusedAddressDoesNotAffectTheOthers() {
        provider.refused = [one]
        let manager = manager([one, two])
        let turn = manager.turn(now: at(100), lease: lease)
        #expect(turn.resignation == nil && manager.held == [two] && provider.present == [two])
        #expect(manager.problems == [VirtualIPProblem(one, .refused, "refused; try elsewhere")])
        #expect(provider.announcements == 2)
        provider.refused = []
        let later = LeaderLease(term: Term(3), validUntil: at(2000), claimableFrom: .zero)
        _ = manager.turn(now: at(110), lease: later)
        #expect(manager.held == [two] && manager.turn(now: at(1099), lease: later).nextDeadline == at(1100))
        _ = manager.turn(now: at(1100), lease: later)
        #expect(provider.present == [one, two] && manager.problems == [])
    }

    @Test func externallyRemovedAddressDoesNotAffectTheOthers() {
        let manager = manager([one, two])
        _ = manager.turn(now: at(100), lease: lease)
        (provider.lost, provider.refused) = ([one], [one])
        #expect(manager.turn(now: at(101), lease: lease).resignation == nil)
        #expect(manager.held == [two] && manager.refused == [])
        #expect(manager.problems == [VirtualIPProblem(one, .removedExternally, "another program removed it")])
    }

    /// Another node may be able to hold the addresses.
    @Test func resignsIfNoAddressCanBeHeld() {
        provider.refusesClaims = true
        let manager = manager([one, two])
        #expect(manager.turn(now: at(100), lease: lease).resignation == .claimFailed)
        #expect(manager.isClear && provider.present == [])
        #expect(manager.turn(now: at(101), lease: nil).resignation == nil && manager.problems == [])
    }

    @Test func reportsAddressConflicts() {
        var reported: [[VirtualIPProblem]] = []
        let manager = VirtualIPClaimDriver(provider: provider) { reported.append($0) }
        manager.configure(addresses: [one], ports: [80])
        provider.conflicts = [one: [2, 0, 0, 0, 0xab, 1]]
        _ = manager.turn(now: at(100), lease: lease)
        _ = manager.turn(now: at(101), lease: lease)
        #expect(reported == [[VirtualIPProblem(one, .heldElsewhere, "02:00:00:00:ab:01")]])
        provider.conflicts = [:]
        _ = manager.turn(now: at(102), lease: lease)
        #expect(reported.last == [])
    }

    @Test func deinitReleasesAllAddresses() {
        var manager: VirtualIPClaimDriver? = manager()
        _ = manager?.turn(now: at(100), lease: lease)
        #expect(provider.present == [one])
        manager = nil
        #expect(provider.present == [])
    }

    @Test func failedReleaseIsRetried() {
        let manager = manager()
        _ = manager.turn(now: at(100), lease: lease)
        provider.refusesReleases = true
        #expect(manager.turn(now: at(120), lease: nil).nextDeadline == at(130))
        #expect(!manager.isClear)
        provider.refusesReleases = false
        #expect(manager.turn(now: at(130), lease: nil).nextDeadline == .distantFuture)
        #expect(provider.present == [] && manager.isClear)
    }
}
