import CLinux
import Glibc
import Posix

/// Virtual addresses on a real interface: rtnetlink for the address, gratuitous ARP or an unsolicited neighbour
/// advertisement for the neighbours, and the kernel gate where the kernel has one.
package final class NetlinkProvider: VirtualIPProvider {
    private let name: String
    private var link: InterfaceAttachment
    private let onChange: @Sendable () -> Void
    /// For questions.
    private var netlink: NetlinkSocket
    /// Nil where the kernel gives none.
    private var gate: KernelGate?
    /// How strong the fence is without a gate.
    private let ownFence: Fence
    private let claim: InterfaceClaim?
    /// As the configuration has them.
    private var wanted: Set<IPAddress> = []
    /// Those of them that are the machine's own, by a mistake. They are neither gated nor touched.
    private var own: Set<IPAddress> = []
    private var claimed: Set<IPAddress> = []
    /// Nil: not known, for the interface is a new one.
    private var seenRemovals: UInt64?
    private var seenArrivals: UInt64
    private var lifetimesSetAt = Instant.zero
    /// An interface that could not be used is tried again after that.
    private var nextFollowing = Instant.zero

    private static let lifetimeRenewal = Nanoseconds.seconds(1)
    private static let followingPause = Nanoseconds.seconds(1)
    /// In which who was let in last has its answer, if the backend is quick.
    private static let lastExchange = Nanoseconds.milliseconds(2)

    /// Finds the interface, tries the privileges and warns about kernel settings that would delay a failover.
    /// `onChange` is called from another thread when the link changes or loses an address; a turn of the manager is
    /// due then. `ownFence` is what this process is by itself; `claim` is kept as long as this lives.
    package init(
        interface name: String, ownFence: Fence, claim: InterfaceClaim? = nil,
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
            try InterfaceAttachment(
                index, name: name, try Self.privilegedSocket(interface: index), onChange: onChange)
        }
        seenRemovals = link.monitor.removals
        seenArrivals = link.monitor.arrivals
        for warning in KernelSettings.warnings(interface: name) { Log.warning("vip: \(warning)") }
    }

    deinit {
        link.stop()
        // An address that could not be removed stays behind its gate.
        if let present = try? presentAddresses(), present.isDisjoint(with: wanted.subtracting(own)) {
            try? gate?.remove()
        }
    }

    /// On the interface.
    private func presentAddresses() throws(SystemError) -> Set<IPAddress> {
        Set(try netlink.addresses().filter { $0.interface == link.interface }.map(\.address))
    }

    package var fence: Fence { gate == nil ? ownFence : .kernel }

    package var hasCarrier: Bool { link.monitor.hasCarrier }

    package func look() {
        if let replacement = link.monitor.replacement, Instant.now() >= nextFollowing { follow(replacement) }
        let arrivals = link.monitor.arrivals
        guard arrivals != seenArrivals else { return }
        seenArrivals = arrivals
        closeGate()
    }

    /// The interface was deleted and made again, and all that was tied to it is void.
    private func follow(_ interface: UInt32) {
        nextFollowing = .now() + Self.followingPause
        do throws(SystemError) {
            let next = try InterfaceAttachment(
                interface, name: name, try Self.privilegedSocket(interface: interface), onChange: onChange)
            link.abandon()
            link = next
        } catch {
            return Log.error("vip: \(name) was recreated but cannot be used yet: \(error); \(error.cure)")
        }
        (seenRemovals, seenArrivals) = (nil, link.monitor.arrivals)
        if gate != nil {
            // The rules may be gone with the former one.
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

    /// For all that is wanted but the machine's own.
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
            // One that opens too late is opened by the extension.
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

    /// Whoever reloads the machine's own firewall may have removed the gate; it is then put up again.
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

    package func hold(_ hold: ArrivalHold, for addresses: [IPAddress]) throws(VirtualIPError) {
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

    /// Keeps what arrives from now on until the next holder of `addresses` has made the open connections.
    /// - Returns: what is to be told when it has.
    package func keepArrivals(for addresses: [IPAddress]) -> ArrivalRelay {
        link.relay.begin(Set(addresses), .everything, awaitsConnections: true)
        return link.relay
    }

    private func holdConnections(
        _ addresses: [IPAddress], _ scope: HeldArrivals.Scope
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
            // Without its address a gate that stays open does no harm, and it closes with the lease.
            try? gate?.close(address)
            try link.addresses.remove(address)
        }
    }

    /// The kernel's notices also tell of our own removals, and late, so the addresses themselves decide.
    package func lost(of held: [IPAddress]) -> [IPAddress] {
        let unrenewed = link.addresses.takeLost()
        let removals = link.monitor.removals
        guard removals != seenRemovals || !unrenewed.isEmpty else { return [] }
        seenRemovals = removals
        guard let present = try? presentAddresses() else { return held }
        return held.filter { !present.contains($0) || unrenewed.contains($0) }
    }

    package var otherHolders: [IPAddress: [UInt8]] { link.neighbours.found }

    /// Tries the privilege by removing an address that can not be there (RFC 5737), since only the kernel knows
    /// whether it would let us: in a container, capabilities do not tell.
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
                "IPv6 is off there: switch it on (`sysctl net.ipv6.conf.\(interface).disable_ipv6=0`), or take the address "
                    + "out of virtualAddresses"
            case EPERM:
                "run as root, or give gwnode CAP_NET_ADMIN and CAP_NET_RAW"
                    + " (AmbientCapabilities= in the systemd unit, or `setcap cap_net_admin,cap_net_raw+ep`)"
            case ENETDOWN: "bring the interface up: `ip link set \(interface) up`"
            case ENODEV, ENXIO: "the interface is gone; see `ip link`"
            case EAGAIN: "the kernel did not answer in time"
            default: "see `ip address show dev \(interface)`"
            }
        return VirtualIPError("cannot manage addresses of \(interface): \(error)", cure: cure)
    }
}
