import Posix
import Raft

/// Executes the decisions of `VirtualIPClaimStateMachine` synchronously in the calling process, through a `VirtualIPProvider`.
package final class VirtualIPClaimDriver: VirtualIPController {
    package static let removalRetryInterval = Nanoseconds.milliseconds(10)
    /// An address that is removed more often than this within `restorationPeriod` is left to another node.
    package static let maxRestorations = 3
    package static let restorationPeriod = Nanoseconds.seconds(10)

    private let provider: any VirtualIPProvider
    private var claim = VirtualIPClaimStateMachine()
    private var configured: [IPAddress] = []
    private var extendedUntil = Instant.zero
    /// The time since which the nftables gate has been dropping packets because a lease extension reached the kernel
    /// too late, or nil if it is open.
    private var gateClosedSince: Instant?
    private var pendingRemoval: Set<IPAddress> = []
    /// The held virtual addresses for which all inbound traffic is blocked because they are about to move to another
    /// node.
    private var blocked: Set<IPAddress> = []
    /// Whether new connections are blocked because the lease is about to expire.
    private var isBlockingForExpiry = false
    private var isGated = true
    /// The recent occasions on which an address was added again because another program had removed it.
    private var restorations: [(address: IPAddress, time: Instant)] = []
    /// The virtual addresses that this machine should hold but does not, each with the reason.
    private var refusals: [IPAddress: VirtualIPProblem] = [:]
    package private(set) var problems: [VirtualIPProblem] = []
    private let onProblemsChanged: ([VirtualIPProblem]) -> Void

    package init(provider: any VirtualIPProvider, onProblemsChanged: @escaping ([VirtualIPProblem]) -> Void = { _ in })
    {
        self.provider = provider
        self.onProblemsChanged = onProblemsChanged
    }

    private var isDetached = false

    package func detachForUpgrade() { isDetached = true }

    /// Releases all addresses, so that no error path can leave them on the machine.
    deinit {
        if isDetached { return }
        remove(all: occupied)
    }

    package var held: [IPAddress] { claim.held }
    package var fence: VirtualIPFenceKind { provider.fence }
    package var canHoldAddresses: Bool { provider.canHoldAddresses }
    package var isClear: Bool { claim.held.isEmpty && pendingRemoval.isEmpty }
    package var occupied: Set<IPAddress> { pendingRemoval.union(claim.held) }
    package var refused: Set<IPAddress> { problems.refused }

    package func setNetworks(_ networks: [IPAddress: AddressNetwork]) { provider.setNetworks(networks) }

    package func configure(addresses: [IPAddress], ports: ServedPorts) {
        guard provider.canHoldAddresses else { return }
        let added = addresses.filter { !configured.contains($0) && !claim.held.contains($0) }
        configured = addresses
        provider.configure(addresses: addresses, ports: ports)
        remove(added)
    }

    package private(set) var ingressBlock = IngressBlockLevel.nothing

    package func blockIngress(_ block: IngressBlockLevel, for addresses: Set<IPAddress>) {
        ingressBlock = block
        switch block {
        case .nothing, .newConnections: blocked = []
        case .everything: blocked = addresses
        }
        // Forget the last extension time, so that the lease is passed to the kernel again and unblocked addresses
        // receive packets.
        extendedUntil = .zero
        isBlockingForExpiry = false
        applyBlock(block, for: claim.held.filter(addresses.contains))
    }

    private func applyBlock(_ block: IngressBlockLevel, for addresses: [IPAddress]) {
        do throws(VirtualIPError) { try provider.blockIngress(block, for: addresses) } catch {
            Log.warning("vip: cannot block new connections: \(error)")
        }
    }

    /// Blocks new connections shortly before an unrenewed lease expires. Their SYNs wait for the renewal or for the
    /// next node that holds the virtual addresses, which may be this one again.
    ///
    /// - Returns: The time at which blocking should start, or `distantFuture` if nothing is to be scheduled.
    private func blockBeforeExpiry(_ conditions: VirtualIPClaimStateMachine.Conditions) -> Instant {
        guard !claim.held.isEmpty, let end = conditions.lease?.validUntil, let expiryLeadTime = provider.expiryLeadTime
        else {
            return .distantFuture
        }
        let start = end - expiryLeadTime
        let isDue = conditions.now >= start
        if isDue != isBlockingForExpiry, ingressBlock == .nothing {
            isBlockingForExpiry = isDue
            applyBlock(isDue ? .newConnections : .nothing, for: isDue ? claim.held : [])
        }
        return isDue ? .distantFuture : start
    }

    package func turn(
        now: Instant, lease: LeaderLease?, share: VirtualIPsToHold = .all, isShuttingDown: Bool = false
    ) -> VirtualIPTurnResult {
        let before = claim.held
        provider.pollChanges()
        if isGated != (share != .anycast) {
            isGated.toggle()
            provider.setGated(isGated)
            extendedUntil = .zero
        }
        let conditions = VirtualIPClaimStateMachine.Conditions(
            now: now, lease: lease.map(subtractingMargin), wanted: share.wanted(of: configured), tenure: share.tenure,
            hasCarrier: provider.hasCarrier,
            isShuttingDown: isShuttingDown)
        remove(all: pendingRemoval)
        var resignation = execute(claim.turn(conditions), conditions)
        resignation = relocate(conditions) ?? resignation
        for address in claim.held.isEmpty ? [] : provider.lostAddresses(among: claim.held)
        where claim.held.contains(address) {
            if restore(address, conditions) { continue }
            resignation =
                refuse(
                    VirtualIPProblem(address, .removedExternally, "another program removed it"),
                    because: .removedExternally,
                    conditions)
                ?? resignation
        }
        resignation = extend(conditions) ?? resignation
        if !claim.held.isEmpty { provider.renewLifetimesIfDue() }
        updateProblems(conditions)
        let blockDeadline = blockBeforeExpiry(conditions)
        let retry = pendingRemoval.isEmpty ? Instant.distantFuture : now + Self.removalRetryInterval
        return VirtualIPTurnResult(
            nextDeadline: min(claim.nextDeadline, retry, blockDeadline, provider.nextDeadline),
            resignation: resignation,
            didHeldAddressesChange: claim.held != before)
    }

    package func didExtendLease(to lease: LeaderLease) -> Instant? {
        guard !provider.needsLeaseUpdates, pendingRemoval.isEmpty, claim.extend(subtractingMargin(lease)) else {
            return nil
        }
        return claim.nextDeadline
    }

    /// A claim opens the gate, so a held address is not claimed again while traffic is blocked.
    private func canClaimAgain(_ conditions: VirtualIPClaimStateMachine.Conditions) -> Bool {
        guard let lease = conditions.lease else { return false }
        return conditions.now < lease.validUntil && ingressBlock == .nothing && !isBlockingForExpiry
    }

    private func relocate(_ conditions: VirtualIPClaimStateMachine.Conditions) -> VirtualIPClaimStateMachine.Reason? {
        let addresses: [IPAddress] = provider.addressesToRelocate.filter(claim.held.contains)
        guard !addresses.isEmpty, canClaimAgain(conditions) else { return nil }
        remove(addresses)
        provider.pollChanges()
        extendedUntil = .zero
        return take(addresses, announcing: addresses + addresses, conditions)
    }

    /// Adds a held address again that another program has removed, as a network manager does when it restarts.
    private func restore(_ address: IPAddress, _ conditions: VirtualIPClaimStateMachine.Conditions) -> Bool {
        restorations.removeAll { conditions.now - $0.time >= Self.restorationPeriod }
        guard let lease = conditions.lease, canClaimAgain(conditions),
            restorations.count(where: { $0.address == address }) < Self.maxRestorations
        else { return false }
        restorations.append((address, conditions.now))
        do throws(VirtualIPError) { try provider.claim(address, until: lease.validUntil) } catch {
            Log.warning("vip: cannot add \(address) again: \(error)")
            return false
        }
        Log.warning("vip: added \(address) again, which another program had removed")
        extendedUntil = .zero
        announce(address)
        return true
    }

    private func refuse(
        _ problem: VirtualIPProblem, because reason: VirtualIPClaimStateMachine.Reason,
        _ conditions: VirtualIPClaimStateMachine.Conditions
    ) -> VirtualIPClaimStateMachine.Reason? {
        let address = problem.address
        if refusals.updateValue(problem, forKey: address) != problem {
            Log.error(
                "vip: cannot hold \(address): \(problem.detail)",
                [.event("address-refused"), .address("\(address)"), .reason(problem.detail)])
        }
        return execute(claim.refuse(address, because: reason, conditions), conditions)
    }

    private func updateProblems(_ conditions: VirtualIPClaimStateMachine.Conditions) {
        if !refusals.isEmpty {
            let hasLease = conditions.lease != nil
            refusals = refusals.filter { hasLease && configured.contains($0.key) && !claim.held.contains($0.key) }
        }
        let others = provider.conflicts
        let fenceFailure = provider.fenceFailure
        guard !(refusals.isEmpty && others.isEmpty && problems.isEmpty && fenceFailure == nil) else { return }
        var found =
            configured.compactMap { address in refusals[address] }
            + claim.held.compactMap { address in
                others[address].map { VirtualIPProblem.heldElsewhere(address, by: $0) }
            }
        if let fenceFailure, let address = configured.first {
            found.append(VirtualIPProblem(address, .unfenced, "\(fenceFailure)"))
        }
        guard found != problems else { return }
        for problem in found where problem.kind == .heldElsewhere && !problems.contains(problem) {
            Log.error(
                "vip: another machine, \(problem.detail), also answers for \(problem.address): remove the address there",
                [.event("address-held-elsewhere"), .address("\(problem.address)"), .reason(problem.detail)])
        }
        problems = found
        onProblemsChanged(found)
    }

    private func subtractingMargin(_ lease: LeaderLease) -> LeaderLease {
        var lease = lease
        lease.validUntil = lease.validUntil - provider.fence.safetyMargin
        return lease
    }

    private func extend(_ conditions: VirtualIPClaimStateMachine.Conditions) -> VirtualIPClaimStateMachine.Reason? {
        let open = claim.held.filter { !blocked.contains($0) }
        guard !open.isEmpty, let end = conditions.lease?.validUntil, end != extendedUntil else { return nil }
        do throws(VirtualIPError) {
            let isOpen = try provider.extend(open, until: end)
            if isOpen { extendedUntil = end }
            recordGateState(!isOpen, at: conditions.now)
            return nil
        } catch {
            Log.error("vip: \(error)")
            return execute(claim.fail(because: .leaseExpired, conditions), conditions)
        }
    }

    /// Logs when the nftables gate starts dropping packets because a lease extension came late, and when it reopens. No
    /// virtual address is released for this: a later extension reopens the gate, and only the lease's expiry ends the
    /// claim.
    private func recordGateState(_ isClosed: Bool, at now: Instant) {
        if isClosed, gateClosedSince == nil {
            gateClosedSince = now
            Log.warning(
                "vip: the kernel renewed the lease too late; packets are blocked until the next renewal",
                [.event("gate-late")])
        } else if !isClosed, let since = gateClosedSince.take() {
            Log.info("vip: packets are accepted again after \((now - since).milliseconds) ms")
        }
    }

    /// Claims, announces and releases virtual addresses as `actions` say. Returns the reason to resign as leader, if
    /// there is one.
    private func execute(
        _ actions: [VirtualIPClaimStateMachine.Action], _ conditions: VirtualIPClaimStateMachine.Conditions
    ) -> VirtualIPClaimStateMachine.Reason? {
        var resignation: VirtualIPClaimStateMachine.Reason?
        var releases: [(address: IPAddress, reason: VirtualIPClaimStateMachine.Reason)] = []
        var (claims, announcements): ([IPAddress], [IPAddress]) = ([], [])
        for action in actions {
            switch action {
            case .claim(let address): claims.append(address)
            case .announce(let address): announcements.append(address)
            case .release(let address, let reason): releases.append((address, reason))
            case .resign(let reason): resignation = reason
            }
        }
        remove(releases.map(\.address))
        // An address whose claim has failed was never assigned.
        for (address, reason) in releases where reason != .claimFailed || refusals[address] == nil {
            Log.info(
                "vip: released \(address), \(reason)",
                [.event("address-released"), .address("\(address)"), .reason("\(reason)")])
        }
        resignation?.logResignation()
        return take(claims, announcing: announcements, conditions) ?? resignation
    }

    /// Clients wait for the first announcement of their address, so repetitions and log lines come last.
    private func take(
        _ addresses: [IPAddress], announcing announcements: [IPAddress],
        _ conditions: VirtualIPClaimStateMachine.Conditions
    ) -> VirtualIPClaimStateMachine.Reason? {
        blocked.subtract(addresses)
        let end = conditions.lease?.validUntil ?? conditions.now
        let failures = addresses.isEmpty ? [:] : provider.claim(all: addresses, until: end)
        var (announced, repeated): (Set<IPAddress>, [IPAddress]) = ([], [])
        for address in announcements where failures[address] == nil {
            if announced.insert(address).inserted { announce(address) } else { repeated.append(address) }
        }
        for address in repeated { announce(address) }
        var resignation: VirtualIPClaimStateMachine.Reason?
        for address in addresses {
            if let error = failures[address] {
                let problem = VirtualIPProblem(address, .refused, "\(error)")
                resignation = refuse(problem, because: .claimFailed, conditions) ?? resignation
                continue
            }
            pendingRemoval.remove(address)
            Log.info(
                "vip: claimed \(address) term=\(conditions.lease?.term.description ?? "?")",
                [.event("address-claimed"), .address("\(address)"), .term(conditions.lease?.term.number ?? 0)])
        }
        return resignation
    }

    /// Announces the address and only logs a failure, because a lost announcement delays clients but does not justify a
    /// release.
    private func announce(_ address: IPAddress) {
        do throws(VirtualIPError) { try provider.announce(address) } catch {
            Log.warning("vip: \(error)")
        }
    }

    /// The order of a set differs between runs, but a simulation must repeat exactly.
    private func remove(all addresses: Set<IPAddress>) {
        remove(addresses.sorted { LendableResourceID($0) < LendableResourceID($1) })
    }

    private func remove(_ addresses: [IPAddress]) {
        if addresses.isEmpty { return }
        let failures = provider.release(all: addresses)
        for address in addresses {
            if let error = failures[address] {
                if pendingRemoval.insert(address).inserted { Log.error("vip: \(error)") }
            } else {
                pendingRemoval.remove(address)
            }
        }
    }
}

extension VirtualIPClaimStateMachine.Reason {
    func logResignation() {
        Log.warning("vip: resigning as leader, \(self)", [.event("leadership-resigned"), .reason("\(self)")])
    }
}
