import Posix
import Raft

/// Executes the decisions of `VirtualIPClaimState` synchronously in the calling process, through a `VirtualIPProvider`.
package final class VirtualIPManager: AddressController {
    package static let removalRetry = Nanoseconds.milliseconds(10)

    private let provider: any VirtualIPProvider
    private var claim = VirtualIPClaimState()
    private var wanted: [IPAddress] = []
    private var extendedUntil = Instant.zero
    /// The time since which the gate has been closed because a lease extension reached the kernel too late.
    private var closedSince: Instant?
    private var stuck: Set<IPAddress> = []
    /// The held addresses for which all inbound traffic is blocked until `ingressBlock` changes.
    private var shut: Set<IPAddress> = []
    /// Whether new connections are blocked because the lease is about to expire.
    private var isClosing = false
    /// The reason for each address that this machine should hold but does not.
    private var refusals: [IPAddress: AddressProblem] = [:]
    package private(set) var troubles: [AddressProblem] = []
    private let noteTroubles: ([AddressProblem]) -> Void

    package init(provider: any VirtualIPProvider, noteTroubles: @escaping ([AddressProblem]) -> Void = { _ in }) {
        self.provider = provider
        self.noteTroubles = noteTroubles
    }

    private var isLeft = false

    package func leaveToNewProcess() { isLeft = true }

    /// Releases all addresses, so that no error path can leave them on the machine.
    deinit {
        if isLeft { return }
        for address in stuck.union(claim.held) { remove(address) }
    }

    package var held: [IPAddress] { claim.held }
    package var fence: AddressFence { provider.fence }
    package var canHold: Bool { provider.canHold }
    package var isClear: Bool { claim.held.isEmpty && stuck.isEmpty }
    package var occupied: Set<IPAddress> { stuck.union(claim.held) }
    package var refused: Set<IPAddress> { troubles.refused }

    package func configure(addresses: [IPAddress], ports: [UInt16]) {
        guard provider.canHold else { return }
        let unknown = addresses.filter { !wanted.contains($0) && !claim.held.contains($0) }
        wanted = addresses
        provider.configure(addresses: addresses, ports: ports)
        for address in unknown { remove(address) }
    }

    package private(set) var onHold = IngressBlock.nothing

    package func keepBack(_ hold: IngressBlock, for addresses: Set<IPAddress>) {
        onHold = hold
        switch hold {
        case .nothing, .newConnections: shut = []
        case .everything: shut = addresses
        }
        // Force the next lease extension through, so that it reopens the gate for the addresses that were blocked.
        extendedUntil = .zero
        isClosing = false
        carryOut(hold, for: claim.held.filter(addresses.contains))
    }

    private func carryOut(_ hold: IngressBlock, for addresses: [IPAddress]) {
        do throws(VirtualIPError) { try provider.hold(hold, for: addresses) } catch {
            Log.warning("vip: cannot block new connections: \(error)")
        }
    }

    /// Blocks new connections shortly before an unrenewed lease expires. They wait for the renewal or for the next
    /// holder, which may be this node again.
    ///
    /// - Returns: The time at which blocking should start, or `distantFuture` if nothing is to be scheduled.
    private func close(_ conditions: VirtualIPClaimState.Conditions) -> Instant {
        guard !claim.held.isEmpty, let end = conditions.lease?.validUntil, let closingTime = provider.closingTime else {
            return .distantFuture
        }
        let start = end - closingTime
        let isDue = conditions.now >= start
        if isDue != isClosing, onHold == .nothing {
            isClosing = isDue
            carryOut(isDue ? .newConnections : .nothing, for: isDue ? claim.held : [])
        }
        return isDue ? .distantFuture : start
    }

    package func turn(
        now: Instant, lease: Lease?, share: AddressShare = .all, isShuttingDown: Bool = false
    ) -> AddressTurnResult {
        let before = claim.held
        provider.look()
        let conditions = VirtualIPClaimState.Conditions(
            now: now, lease: lease.map(fenced), wanted: share.wanted(of: wanted), tenure: share.tenure,
            hasCarrier: provider.hasCarrier,
            isShuttingDown: isShuttingDown)
        for address in stuck { remove(address) }
        var resignation = carryOut(claim.turn(conditions), conditions)
        for address in claim.held.isEmpty ? [] : provider.lost(of: claim.held) where claim.held.contains(address) {
            resignation =
                refuse(
                    AddressProblem(address, .takenAway, "another program removed it"), because: .addressTakenAway,
                    conditions)
                ?? resignation
        }
        resignation = extend(conditions) ?? resignation
        judge(conditions)
        let closing = close(conditions)
        let retry = stuck.isEmpty ? Instant.distantFuture : now + Self.removalRetry
        return AddressTurnResult(
            nextDeadline: min(claim.nextDeadline, retry, closing), resignation: resignation,
            hasChanged: claim.held != before)
    }

    package func extended(to lease: Lease) -> Instant? {
        guard !provider.followsLease, stuck.isEmpty, claim.extend(fenced(lease)) else { return nil }
        return claim.nextDeadline
    }

    private func refuse(
        _ trouble: AddressProblem, because reason: VirtualIPClaimState.Reason, _ conditions: VirtualIPClaimState.Conditions
    ) -> VirtualIPClaimState.Reason? {
        let address = trouble.address
        if refusals.updateValue(trouble, forKey: address) != trouble {
            Log.error(
                "vip: cannot hold \(address): \(trouble.detail)",
                [.event("address-refused"), .address("\(address)"), .reason(trouble.detail)])
        }
        return carryOut(claim.refuse(address, because: reason, conditions), conditions)
    }

    private func judge(_ conditions: VirtualIPClaimState.Conditions) {
        if !refusals.isEmpty {
            let isToHold = conditions.lease != nil
            refusals = refusals.filter { isToHold && wanted.contains($0.key) && !claim.held.contains($0.key) }
        }
        let others = provider.otherHolders
        guard !(refusals.isEmpty && others.isEmpty && troubles.isEmpty) else { return }
        let found =
            wanted.compactMap { address in refusals[address] }
            + claim.held.compactMap { address in
                others[address].map { AddressProblem.heldElsewhere(address, by: $0) }
            }
        guard found != troubles else { return }
        for trouble in found where trouble.kind == .heldElsewhere && !troubles.contains(trouble) {
            Log.error(
                "vip: another machine, \(trouble.detail), also answers for \(trouble.address): remove the address there",
                [.event("address-held-elsewhere"), .address("\(trouble.address)"), .reason(trouble.detail)])
        }
        troubles = found
        noteTroubles(found)
    }

    private func fenced(_ lease: Lease) -> Lease {
        var lease = lease
        lease.validUntil = lease.validUntil - provider.fence.allowance
        return lease
    }

    private func extend(_ conditions: VirtualIPClaimState.Conditions) -> VirtualIPClaimState.Reason? {
        let open = claim.held.filter { !shut.contains($0) }
        guard !open.isEmpty, let end = conditions.lease?.validUntil, end != extendedUntil else { return nil }
        do throws(VirtualIPError) {
            let isOpen = try provider.extend(open, until: end)
            if isOpen { extendedUntil = end }
            noteClosed(!isOpen, at: conditions.now)
            return nil
        } catch {
            Log.error("vip: \(error)")
            return carryOut(claim.fail(because: .leaseExpired, conditions), conditions)
        }
    }

    /// Logs when a late extension closes the gate and when it reopens. No address is released for this: a later
    /// extension reopens the gate, and only the lease's expiry ends the claim.
    private func noteClosed(_ isClosed: Bool, at now: Instant) {
        if isClosed, closedSince == nil {
            closedSince = now
            Log.warning(
                "vip: the kernel renewed the lease too late; packets are blocked until the next renewal",
                [.event("gate-late")])
        } else if !isClosed, let since = closedSince.take() {
            Log.info("vip: packets are accepted again after \((now - since).milliseconds) ms")
        }
    }

    /// Executes the actions and returns the reason for resigning, if one of them calls for that.
    private func carryOut(
        _ actions: [VirtualIPClaimState.Action], _ conditions: VirtualIPClaimState.Conditions
    ) -> VirtualIPClaimState.Reason? {
        var resignation: VirtualIPClaimState.Reason?
        for action in actions {
            switch action {
            case .claim(let address):
                if let error = take(address, conditions) {
                    let own = refuse(
                        AddressProblem(address, .refused, "\(error)"), because: .claimFailed, conditions)
                    resignation = own ?? resignation
                }
            case .announce(let address):
                // The preceding claim of the address may have failed.
                if claim.held.contains(address) { announce(address) }
            case .release(let address, let reason):
                remove(address)
                // The address was never assigned, so do not log a release.
                if reason == .claimFailed, refusals[address] != nil { continue }
                Log.info(
                    "vip: released \(address), \(reason)",
                    [.event("address-released"), .address("\(address)"), .reason("\(reason)")])
            case .resign(let reason):
                reason.logResignation()
                resignation = reason
            }
        }
        return resignation
    }

    private func take(_ address: IPAddress, _ conditions: VirtualIPClaimState.Conditions) -> VirtualIPError? {
        shut.remove(address)
        do throws(VirtualIPError) {
            try provider.claim(address, until: conditions.lease?.validUntil ?? conditions.now)
        } catch { return error }
        stuck.remove(address)
        Log.info(
            "vip: claimed \(address) term=\(conditions.lease?.term.description ?? "?")",
            [.event("address-claimed"), .address("\(address)"), .term(conditions.lease?.term.number ?? 0)])
        return nil
    }

    /// Announces the address and only logs a failure, because a lost announcement delays clients but does not justify a
    /// release.
    private func announce(_ address: IPAddress) {
        do throws(VirtualIPError) { try provider.announce(address) } catch {
            Log.warning("vip: \(error)")
        }
    }

    private func remove(_ address: IPAddress) {
        do throws(VirtualIPError) {
            try provider.release(address)
            stuck.remove(address)
        } catch {
            if stuck.insert(address).inserted { Log.error("vip: \(error)") }
        }
    }
}

extension VirtualIPClaimState.Reason {
    func logResignation() {
        Log.warning("vip: resigning as leader, \(self)", [.event("leadership-resigned"), .reason("\(self)")])
    }
}
