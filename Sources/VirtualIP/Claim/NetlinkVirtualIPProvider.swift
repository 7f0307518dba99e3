import CLinux
import Glibc
import Posix

/// Manages virtual addresses on a real interface: rtnetlink assigns them, gratuitous ARP or an unsolicited neighbour
/// advertisement announces them, and the kernel gate fences them if nftables is available.
package final class NetlinkVirtualIPProvider: VirtualIPProvider {
    package let name: String
    private var attachment: InterfaceSocketsAndThreads
    private let onChange: @Sendable () -> Void
    private var netlink: NetlinkSocket
    /// The nftables rules that drop packets for a virtual address once the lease has expired, or nil if the kernel does
    /// not support or permit them.
    private var gate: NftablesLeaseGate?
    private var usesGate = true
    /// The reason why the gate is out of use until a check can repair it.
    private var gateFailure: SystemError?
    private var nextGateCheck = Instant.now() + NftablesTable.checkInterval
    private let fallbackFence: VirtualIPFenceKind
    private let claim: NetworkInterfaceLock?
    private var configured: Set<IPAddress> = []
    /// The configured virtual addresses that are in fact the machine's own, due to a configuration mistake. They are
    /// never filtered, added or removed.
    private var hostAddresses: Set<IPAddress> = []
    private var claimed: Set<IPAddress> = []
    /// The networks to which the addresses have a route while they are held.
    var prefixes: [IPAddress: IPNetwork] = [:] {
        didSet { if prefixes != oldValue { attachment.addresses.setPrefixes(prefixes) } }
    }
    /// The number of address removals that the link monitor had counted when the held addresses were last verified. Nil
    /// after the interface was recreated, which forces a new verification.
    private var seenRemovals: UInt64?
    private var seenAdditions: UInt64
    private var lifetimesSetAt = Instant.zero
    private var nextReattachAt = Instant.zero

    private static let lifetimeRenewalInterval = Nanoseconds.seconds(1)
    private static let reattachInterval = Nanoseconds.seconds(1)
    private static let maxLocalRouteWait = Nanoseconds.milliseconds(500)
    private static let localRoutePollInterval = Nanoseconds.microseconds(50)
    /// The time allowed for the last admitted client to get its response from a fast backend, before the lease expires
    /// and the kernel drops its packets.
    private static let lastExchangeAllowance = Nanoseconds.milliseconds(2)

    /// Looks up the interface, checks the process's privileges and warns about sysctl settings that would delay a
    /// failover.
    ///
    /// - Parameters:
    ///   - main: The interface that the node file names, if `name` is another one.
    ///   - isRouted: Whether packets for the addresses arrive on other interfaces than `name`.
    ///   - fallbackFence: The mechanism that stops this node from serving after its lease if nftables is unavailable.
    ///   - claim: The lock on the interface, which is held for the provider's lifetime.
    ///   - onChange: Called on another thread when the link or its addresses change, so that the caller can react.
    package init(
        interface name: String, besides main: String? = nil, isRouted: Bool = false, fallbackFence: VirtualIPFenceKind,
        claim: NetworkInterfaceLock? = nil,
        onChange: @escaping @Sendable () -> Void
    ) throws(VirtualIPError) {
        let index = if_nametoindex(name)
        guard index != 0 else {
            throw VirtualIPError(
                "there is no interface \(name)", hint: "set virtualAddress.interface to one that `ip link` lists")
        }
        self.name = name
        let tableName = isRouted ? "gwnode-routed" : NftablesLeaseGate.tableName(for: name, besides: main)
        let gatedInterface = isRouted ? nil : name
        self.fallbackFence = fallbackFence
        self.claim = claim
        self.onChange = onChange
        do throws(SystemError) { gate = try NftablesLeaseGate.makeClosed(gatedInterface, table: tableName) } catch {
            Log.warning(
                "vip: no kernel fence on \(name), so a hanging node could keep the address for too long: \(error)")
            gate = nil
        }
        netlink = try Self.mapErrors(name) { () throws(SystemError) in try NetlinkSocket() }
        attachment = try Self.mapErrors(name) { () throws(SystemError) in
            try InterfaceSocketsAndThreads(
                index, name: name, try Self.privilegedSocket(interface: index), onChange: onChange)
        }
        seenRemovals = attachment.monitor.removals
        seenAdditions = attachment.monitor.additions
        if isRouted { return }
        for warning in FailoverSysctlCheck.warnings(interface: name) { Log.warning("vip: \(warning)") }
    }

    deinit {
        attachment.stop()
        // Keep the nftables gate if a virtual address could not be removed, so that the kernel continues to drop its
        // packets.
        if let present = try? netlink.addresses(), !hasVirtualAddress(among: present) { try? gate?.remove() }
    }

    /// An address that a killed process has left counts too, because it may be there before any is configured.
    private func hasVirtualAddress(among present: [InterfaceAddress]) -> Bool {
        present.contains {
            $0.interface == attachment.interface
                && ($0.isVirtual || configured.contains($0.address) && !hostAddresses.contains($0.address))
        }
    }

    private func presentAddresses() throws(SystemError) -> Set<IPAddress> {
        Set(try netlink.addresses().filter { $0.interface == attachment.interface }.map(\.address))
    }

    private var isFenced: Bool { gate != nil && usesGate && gateFailure == nil }

    package var fence: VirtualIPFenceKind { isFenced ? .kernel : fallbackFence }

    package var fenceFailure: SystemError? { usesGate ? gateFailure : nil }

    package var nextDeadline: Instant { gate == nil ? .distantFuture : nextGateCheck }

    package var hasCarrier: Bool { attachment.monitor.hasCarrier }

    /// Changes whenever one of the machine's own addresses is added to any interface.
    var addressAdditions: UInt64 { attachment.monitor.additions }

    func machineAddresses() throws(SystemError) -> [InterfaceAddress] { try netlink.addresses() }

    package func pollChanges() {
        if let replacement = attachment.monitor.replacement, Instant.now() >= nextReattachAt { reattach(replacement) }
        if Instant.now() >= nextDeadline { checkGate() }
        let additions = attachment.monitor.additions
        guard additions != seenAdditions else { return }
        seenAdditions = additions
        closeGate()
    }

    /// Repairs the gate if another program has damaged it, and uses it again after a failure.
    package func checkGate() {
        nextGateCheck = .now() + NftablesTable.checkInterval
        // The interface may be gone, and no chain can be attached to it then.
        guard hasCarrier else { return }
        do throws(SystemError) {
            try gate?.repair()
            guard gateFailure != nil else { return }
            try updateGatedAddresses()
            gateFailure = nil
            Log.info("vip: the kernel fence of \(name) works again")
        } catch { disableGate(error) }
    }

    /// Attaches to an interface that was deleted and recreated, because everything bound to the old index is invalid.
    private func reattach(_ interface: UInt32) {
        nextReattachAt = .now() + Self.reattachInterval
        do throws(SystemError) {
            let next = try InterfaceSocketsAndThreads(
                interface, name: name, try Self.privilegedSocket(interface: interface), onChange: onChange)
            attachment.abandon()
            attachment = next
            attachment.addresses.setPrefixes(prefixes)
        } catch {
            return Log.error("vip: \(name) was recreated but cannot be used yet: \(error); \(error.hint)")
        }
        (seenRemovals, seenAdditions) = (nil, attachment.monitor.additions)
        // The kernel may have deleted the nftables gate's rules together with the old interface, so recreate the gate.
        do throws(SystemError) { try gate?.recreate() } catch { disableGate(error) }
        closeGate()
        Log.info("vip: \(name) was recreated; using it again", [.event("interface-followed")])
    }

    package func configure(addresses: [IPAddress], ports: ServedPorts) {
        configured = Set(addresses)
        closeGate()
    }

    /// Takes a released address that belongs on another interface out of the gate, because its replies may still leave
    /// by this one.
    func ungate(_ address: IPAddress) {
        guard configured.remove(address) != nil else { return }
        do throws(SystemError) { try gate?.ungate([address]) } catch { disableGate(error) }
    }

    /// Takes all addresses out of the gate, or puts them back. Its table stays, because removing one blocks.
    func setUsesGate(_ usesGate: Bool) {
        self.usesGate = usesGate
        closeGate()
    }

    /// Puts the configured virtual addresses behind the nftables gate, which drops their packets unless a lease is
    /// valid. The machine's own addresses are exempt.
    private func closeGate() {
        do throws(SystemError) { try updateGatedAddresses() } catch { disableGate(error) }
    }

    private func updateGatedAddresses() throws(SystemError) {
        let present = try? netlink.addresses()
        if let present { hostAddresses = present.hostAddresses.intersection(configured) }
        let virtual = usesGate ? configured.subtracting(hostAddresses) : []
        let isClean = present.map { !hasVirtualAddress(among: $0) } ?? false
        try gate?.setGatedAddresses(virtual, keepingOthers: usesGate && !isClean)
        try gate?.ungate(hostAddresses)
    }

    private func disableGate(_ error: SystemError) {
        if gateFailure == nil {
            Log.error("vip: continuing without the kernel fence until it can be repaired: \(error)")
        }
        gateFailure = error
    }

    package func claim(_ address: IPAddress, until end: Instant) throws(VirtualIPError) {
        if let error = claim(all: [address], until: end)[address] { throw error }
    }

    package func claim(all addresses: [IPAddress], until end: Instant) -> [IPAddress: VirtualIPError] {
        UnresolvedNeighbour.discardQueuedPackets()
        // If the nftables gate does not open in time here, the `extend` call that follows opens it.
        do throws(SystemError) { _ = try openGate(addresses.filter { !hostAddresses.contains($0) }, until: end) } catch
        {
            let failure = Self.makeError(error, name)
            return addresses.failures { _ throws(VirtualIPError) in throw failure }
        }
        let failures = addresses.failures { address throws(VirtualIPError) in
            if hostAddresses.contains(address) {
                throw VirtualIPError(
                    "\(address) is this machine's own address",
                    hint: "remove it from virtualAddresses in the gateway file")
            }
            try Self.mapErrors(name) { () throws(SystemError) in try attachment.addresses.add(address) }
        }
        let added = addresses.filter { failures[$0] == nil }
        claimed.formUnion(added)
        attachment.conflictMonitor.setHeld(claimed)
        waitForLocalRoutes(to: added.filter { !$0.isIPv4 }, leaseEnd: end)
        // The relay of a recent move would also pass each SYN to the last holder, which accepts it as an owner.
        attachment.relay.deliverLocally(Set(added))
        return failures
    }

    /// Waits until the kernel delivers packets for a new IPv6 address, which takes a work item that can run milliseconds
    /// after the address was added. A SYN or neighbour advertisement lost in that time is repeated only after a second.
    /// Half of the lease is left for its renewal.
    private func waitForLocalRoutes(to addresses: [IPAddress], leaseEnd: Instant) {
        let now = Instant.now()
        let deadline = now + min(Nanoseconds((leaseEnd - now).count / 2), Self.maxLocalRouteWait)
        for address in addresses {
            sleep(until: deadline, checkingEvery: Self.localRoutePollInterval) {
                (try? netlink.isLocal(address, interface: attachment.interface)) != false
            }
        }
    }

    package func extend(_ held: [IPAddress], until end: Instant) throws(VirtualIPError) -> Bool {
        try Self.mapErrors(name) { () throws(SystemError) in try openGate(held, until: end) }
    }

    var nextLifetimeRenewal: Instant { lifetimesSetAt + Self.lifetimeRenewalInterval }

    package func renewLifetimesIfDue() {
        let now = Instant.now()
        guard now >= nextLifetimeRenewal else { return }
        lifetimesSetAt = now
        attachment.addresses.renew()
    }

    /// Lets packets for `addresses` through the nftables gate until `end`.
    private func openGate(_ addresses: [IPAddress], until end: Instant) throws(SystemError) -> Bool {
        guard isFenced, !addresses.isEmpty else { return true }
        do throws(SystemError) { return try gate?.open(addresses, until: end) ?? true } catch {
            nextGateCheck = .now()
            throw error
        }
    }

    package func announce(_ address: IPAddress) throws(VirtualIPError) {
        try Self.mapErrors(name) { () throws(SystemError) in try attachment.announcer.announce(address) }
    }

    package var expiryLeadTime: Nanoseconds? {
        guard gateFailure == nil, let earliness = gate?.maxEarlyClose else { return nil }
        return earliness + Self.lastExchangeAllowance
    }

    package func blockIngress(_ block: IngressBlockLevel, for addresses: [IPAddress]) throws(VirtualIPError) {
        guard isFenced else { return }
        try Self.mapErrors(name) { () throws(SystemError) in
            switch block {
            case .nothing:
                try gate?.blockNewConnections([])
                attachment.relay.deliverLocally(claimed)
            case .newConnections: try blockAndBuffer(addresses, .newConnections)
            case .everything:
                try blockAndBuffer(addresses, .everything)
                try gate?.close(addresses)
            }
        }
    }

    /// Starts buffering packets for the virtual `addresses` until the node that takes them over has restored the open
    /// connections.
    ///
    /// - Returns: The packet relay, which must be notified once the connections are restored.
    package func bufferPackets(for addresses: [IPAddress]) -> HandoverPacketRelay {
        attachment.relay.start(Set(addresses), .everything, awaitsConnections: true)
        return attachment.relay
    }

    /// Makes the kernel drop all packets for `addresses`, which stay assigned until they are released. Returns false if
    /// it may not. With `passingResets`, outgoing RSTs still pass for one second.
    package func closeGate(for addresses: [IPAddress], passingResets: Bool = false) -> Bool {
        do throws(SystemError) { try gate?.close(addresses, passingResets: passingResets) } catch { return false }
        return isFenced
    }

    /// Keeps a machine with IP forwarding from returning packets for a withdrawn address to the router. They would loop
    /// until they expire, and the ICMP error would fail the client's connection attempt.
    func stopForwarding(_ address: IPAddress, for duration: Nanoseconds) {
        do throws(SystemError) { try gate?.stopForwarding(address, for: duration) } catch {
            Log.warning("vip: \(error)")
        }
    }

    private func blockAndBuffer(
        _ addresses: [IPAddress], _ scope: HandoverPacketRelayBuffer.Scope
    ) throws(SystemError) {
        if !addresses.isEmpty { attachment.relay.start(Set(addresses), scope) }
        try gate?.blockNewConnections(Set(addresses))
    }

    package func release(_ address: IPAddress) throws(VirtualIPError) {
        if let error = release(all: [address])[address] { throw error }
    }

    package func release(all addresses: [IPAddress]) -> [IPAddress: VirtualIPError] {
        let virtual = addresses.filter { !hostAddresses.contains($0) || claimed.contains($0) }
        if case let leaving = claimed.intersection(virtual), !leaving.isEmpty {
            claimed.subtract(leaving)
            attachment.conflictMonitor.setHeld(claimed)
            attachment.relay.start(leaving)
        }
        // A failure to close the nftables gate is harmless: the addresses are removed next, and the gate closes by
        // itself when the lease ends.
        try? gate?.close(virtual)
        // An anycast address keeps working through a local route until the routers have converged.
        return attachment.addresses.remove(virtual, resetsLocalClients: usesGate).mapValues { Self.makeError($0, name) }
    }

    /// Returns the held addresses that have disappeared. Netlink notifications arrive late and include this process's
    /// own removals, so they only trigger a check of the actual address list.
    package func lostAddresses(among held: [IPAddress]) -> [IPAddress] {
        let unrenewed = attachment.addresses.takeLost()
        let removals = attachment.monitor.removals
        guard removals != seenRemovals || !unrenewed.isEmpty else { return [] }
        seenRemovals = removals
        guard let present = try? presentAddresses() else { return held }
        return held.filter { !present.contains($0) || unrenewed.contains($0) }
    }

    package var conflicts: [IPAddress: [UInt8]] { attachment.conflictMonitor.conflicts }

    /// Opens a netlink socket and tests for privileges by deleting a documentation address (RFC 5737) that cannot be
    /// present. Checking capabilities instead would be unreliable in a container.
    private static func privilegedSocket(interface: UInt32) throws(SystemError) -> NetlinkSocket {
        var socket = try NetlinkSocket()
        let testAddress = IPAddress(v4: 0xc000_0201)
        try socket.deleteIfPresent(testAddress, interface: interface)
        return socket
    }

    private static func mapErrors<Result: ~Copyable>(
        _ interface: String, _ body: () throws(SystemError) -> Result
    ) throws(VirtualIPError) -> Result {
        do throws(SystemError) { return try body() } catch { throw makeError(error, interface) }
    }

    private static func makeError(_ error: SystemError, _ interface: String) -> VirtualIPError {
        let hint =
            switch error.code {
            case EACCES:
                "IPv6 is disabled: enable it (`sysctl net.ipv6.conf.\(interface).disable_ipv6=0`), or remove "
                    + "the address from virtualAddresses"
            case EPERM:
                "run as root, or give gwnode CAP_NET_ADMIN and CAP_NET_RAW"
                    + " (AmbientCapabilities= in the systemd unit, or `setcap cap_net_admin,cap_net_raw+ep`)"
            case ENETDOWN: "bring the interface up: `ip link set \(interface) up`"
            case ENODEV, ENXIO: "the interface is gone; see `ip link`"
            case EAGAIN: "the netlink request timed out"
            default: "see `ip address show dev \(interface)`"
            }
        return VirtualIPError("cannot manage addresses of \(interface): \(error)", hint: hint)
    }
}
