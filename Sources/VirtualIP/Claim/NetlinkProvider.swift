import CLinux
import Glibc
import Posix

/// Manages virtual addresses on a real interface: rtnetlink assigns them, gratuitous ARP or an unsolicited neighbour
/// advertisement announces them, and the kernel gate fences them if nftables is available.
package final class NetlinkProvider: VirtualIPProvider {
    private let name: String
    private var link: InterfaceResources
    private let onChange: @Sendable () -> Void
    private var netlink: NetlinkSocket
    /// The nftables gate, or nil if the kernel does not support or permit one.
    private var gate: KernelGate?
    private let ownFence: AddressFence
    private let claim: InterfaceLock?
    private var wanted: Set<IPAddress> = []
    /// The configured virtual addresses that are in fact the machine's own, due to a configuration mistake. They are
    /// never gated, added or removed.
    private var own: Set<IPAddress> = []
    private var claimed: Set<IPAddress> = []
    /// The link monitor's count of address removals at the last check. Nil after the interface was recreated, which
    /// forces a check.
    private var seenRemovals: UInt64?
    private var seenArrivals: UInt64
    private var lifetimesSetAt = Instant.zero
    private var nextFollowing = Instant.zero

    private static let lifetimeRenewal = Nanoseconds.seconds(1)
    private static let followingPause = Nanoseconds.seconds(1)
    /// The time allowed for the last admitted client to get its response from a fast backend before the gate closes.
    private static let lastExchange = Nanoseconds.milliseconds(2)

    /// Looks up the interface, checks the process's privileges and warns about sysctl settings that would delay a
    /// failover.
    ///
    /// - Parameters:
    ///   - fallbackFence: The fence that this process provides without a kernel gate.
    ///   - claim: The lock on the interface, which is held for the provider's lifetime.
    ///   - onChange: Called on another thread when the link or its addresses change. Run a turn then.
    package init(
        interface name: String, ownFence: AddressFence, claim: InterfaceLock? = nil,
        onChange: @escaping @Sendable () -> Void
    ) throws(VirtualIPError) {
        let index = if_nametoindex(name)
        guard index != 0 else {
            throw VirtualIPError(
                "there is no interface \(name)", cure: "set virtualAddress.interface to one that `ip link` lists")
        }
        self.name = name
        self.ownFence = ownFence
        self.claim = claim
        self.onChange = onChange
        do throws(SystemError) { gate = try KernelGate.closing(name) } catch {
            Log.warning(
                "vip: no kernel fence on \(name), so a hanging node could keep the address for too long: \(error)")
            gate = nil
        }
        netlink = try Self.explaining(name) { () throws(SystemError) in try NetlinkSocket() }
        link = try Self.explaining(name) { () throws(SystemError) in
            try InterfaceResources(
                index, name: name, try Self.privilegedSocket(interface: index), onChange: onChange)
        }
        seenRemovals = link.monitor.removals
        seenArrivals = link.monitor.arrivals
        for warning in SysctlCheck.warnings(interface: name) { Log.warning("vip: \(warning)") }
    }

    deinit {
        link.stop()
        // Keep the gate if an address could not be removed, so that the address stays fenced.
        if let present = try? presentAddresses(), present.isDisjoint(with: wanted.subtracting(own)) {
            try? gate?.remove()
        }
    }

    private func presentAddresses() throws(SystemError) -> Set<IPAddress> {
        Set(try netlink.addresses().filter { $0.interface == link.interface }.map(\.address))
    }

    package var fence: AddressFence { gate == nil ? ownFence : .kernel }

    package var hasCarrier: Bool { link.monitor.hasCarrier }

    package func look() {
        if let replacement = link.monitor.replacement, Instant.now() >= nextFollowing { follow(replacement) }
        let arrivals = link.monitor.arrivals
        guard arrivals != seenArrivals else { return }
        seenArrivals = arrivals
        closeGate()
    }

    /// Attaches to an interface that was deleted and recreated, because everything bound to the old index is invalid.
    private func follow(_ interface: UInt32) {
        nextFollowing = .now() + Self.followingPause
        do throws(SystemError) {
            let next = try InterfaceResources(
                interface, name: name, try Self.privilegedSocket(interface: interface), onChange: onChange)
            link.abandon()
            link = next
        } catch {
            return Log.error("vip: \(name) was recreated but cannot be used yet: \(error); \(error.cure)")
        }
        (seenRemovals, seenArrivals) = (nil, link.monitor.arrivals)
        if gate != nil {
            // The kernel may have deleted the gate's rules together with the old interface.
            try? gate?.remove()
            do throws(SystemError) { gate = try KernelGate.closing(name) } catch { giveUpGate(error) }
        }
        closeGate()
        Log.info("vip: \(name) was recreated; using it again", [.event("interface-followed")])
    }

    package func configure(addresses: [IPAddress], ports: [UInt16]) {
        wanted = Set(addresses)
        closeGate()
    }

    /// Puts all configured addresses behind the gate, except for the machine's own.
    private func closeGate() {
        let present = try? netlink.addresses()
        if let present { own = present.machineOwn.intersection(wanted) }
        let virtual = wanted.subtracting(own)
        let isClean = present?.allSatisfy { $0.interface != link.interface || !virtual.contains($0.address) } ?? false
        do throws(SystemError) {
            try gate?.guardAddresses(virtual, keepingOthers: !isClean)
            try gate?.free(own)
        } catch { giveUpGate(error) }
    }

    private func giveUpGate(_ error: SystemError) {
        Log.error("vip: continuing without the kernel fence: \(error)")
        gate = nil
    }

    package func claim(_ address: IPAddress, until end: Instant) throws(VirtualIPError) {
        if own.contains(address) {
            throw VirtualIPError(
                "\(address) is this machine's own address", cure: "remove it from virtualAddresses in the gateway file")
        }
        try Self.explaining(name) { () throws(SystemError) in
            // If the gate fails to open in time here, the `extend` call that follows opens it.
            _ = try openGate([address], until: end)
            try link.addresses.add(address)
            claimed.insert(address)
            link.neighbours.hold(claimed)
        }
    }

    package func extend(_ held: [IPAddress], until end: Instant) throws(VirtualIPError) -> Bool {
        try Self.explaining(name) { () throws(SystemError) in
            let isOpen = try openGate(held, until: end)
            let now = Instant.now()
            guard now - lifetimesSetAt >= Self.lifetimeRenewal else { return isOpen }
            lifetimesSetAt = now
            link.addresses.renew()
            return isOpen
        }
    }

    /// Opens the gate until `end`, and first recreates it if a reload of the machine's firewall has removed it.
    private func openGate(_ addresses: [IPAddress], until end: Instant) throws(SystemError) -> Bool {
        do throws(SystemError) { return try gate?.open(addresses, until: end) ?? true } catch {
            guard error.code == ENOENT else { throw error }
            Log.warning("vip: another program removed the kernel fence of \(name); restoring it")
            gate = try KernelGate.closing(name)
            try gate?.guardAddresses(wanted.subtracting(own), keepingOthers: true)
            return try gate?.open(addresses, until: end) ?? true
        }
    }

    package func announce(_ address: IPAddress) throws(VirtualIPError) {
        try Self.explaining(name) { () throws(SystemError) in try link.announcements.announce(address) }
    }

    package var closingTime: Nanoseconds? {
        guard let earliness = gate?.earliness else { return nil }
        return earliness + Self.lastExchange
    }

    package func hold(_ hold: IngressBlock, for addresses: [IPAddress]) throws(VirtualIPError) {
        guard gate != nil else { return }
        try Self.explaining(name) { () throws(SystemError) in
            switch hold {
            case .nothing:
                try gate?.hold([])
                link.relay.letIn(claimed)
            case .newConnections: try holdConnections(addresses, .newConnections)
            case .everything:
                try holdConnections(addresses, .everything)
                for address in addresses { try gate?.close(address) }
            }
        }
    }

    /// Starts buffering packets for `addresses` until their next holder has restored the open connections.
    ///
    /// - Returns: The relay, which must be notified once the connections are restored.
    package func keepArrivals(for addresses: [IPAddress]) -> PacketRelay {
        link.relay.begin(Set(addresses), .everything, awaitsConnections: true)
        return link.relay
    }

    private func holdConnections(
        _ addresses: [IPAddress], _ scope: PacketRelayBuffer.Scope
    ) throws(SystemError) {
        if !addresses.isEmpty { link.relay.begin(Set(addresses), scope) }
        try gate?.hold(Set(addresses))
    }

    package func release(_ address: IPAddress) throws(VirtualIPError) {
        if own.contains(address), !claimed.contains(address) { return }
        if claimed.remove(address) != nil {
            link.neighbours.hold(claimed)
            link.relay.begin([address])
        }
        try Self.explaining(name) { () throws(SystemError) in
            // A failure to close the gate is harmless: the address is removed next, and the gate closes when the lease
            // ends.
            try? gate?.close(address)
            try link.addresses.remove(address)
        }
    }

    /// Returns the held addresses that have disappeared. Netlink notifications arrive late and include this process's
    /// own removals, so they only trigger a check of the actual address list.
    package func lost(of held: [IPAddress]) -> [IPAddress] {
        let unrenewed = link.addresses.takeLost()
        let removals = link.monitor.removals
        guard removals != seenRemovals || !unrenewed.isEmpty else { return [] }
        seenRemovals = removals
        guard let present = try? presentAddresses() else { return held }
        return held.filter { !present.contains($0) || unrenewed.contains($0) }
    }

    package var otherHolders: [IPAddress: [UInt8]] { link.neighbours.found }

    /// Opens a netlink socket and tests for privileges by deleting a documentation address (RFC 5737) that cannot be
    /// present. Checking capabilities instead would be unreliable in a container.
    private static func privilegedSocket(interface: UInt32) throws(SystemError) -> NetlinkSocket {
        var socket = try NetlinkSocket()
        let documentation = IPAddress(v4: 0xc000_0201)
        try socket.deleteIfPresent(documentation, interface: interface)
        return socket
    }

    private static func explaining<Result: ~Copyable>(
        _ interface: String, _ body: () throws(SystemError) -> Result
    ) throws(VirtualIPError) -> Result {
        do throws(SystemError) { return try body() } catch { throw explained(error, interface) }
    }

    private static func explained(_ error: SystemError, _ interface: String) -> VirtualIPError {
        let cure =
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
        return VirtualIPError("cannot manage addresses of \(interface): \(error)", cure: cure)
    }
}
