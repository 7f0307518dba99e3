import CLinux
import Glibc
import Posix
import Raft

/// Keeps the kernel's tables and policy routes as `ConnectionForwarding` wants them, on all interfaces with virtual
/// addresses, and repairs them.
struct ForwardingKernel {
    typealias Rules = ConnectionForwarding.Rules

    /// A holder whose table a firewall reload has removed loses the packets of forwarded connections.
    private static let activeCheckInterval = Nanoseconds.milliseconds(10)
    /// tc needs the same kernel lock as the claim of an address, so its filter is added after the move.
    private static let resetFilterDelay = Nanoseconds.milliseconds(100)

    private var interfaces: VirtualIPInterfaces
    private let filter: OutgoingTCPResetFilter
    private(set) var addresses: [IPAddress] = []
    var networks: [IPAddress: AddressNetwork] = [:]
    private(set) var links: [IPAddress: ForwardingTable.Link] = [:]
    private var hostAddresses: [InterfaceAddress] = []
    /// The links that have a carrier. Peers may be reachable through another interface when one has none.
    private(set) var workingLinks: [IPAddress: EthernetAddress] = [:]
    private var tables: [String: ForwardingTable] = [:]
    private var rules: [Rules] = []
    private var routed: Set<IPAddress> = []
    /// The reason why the kernel's state may be wrong until the next check.
    private(set) var failure: SystemError?
    /// The reason why the last check could not restore tables that had been installed.
    private(set) var repairFailure: SystemError?
    private var hasWarnedOfResetFilter = false
    private var nextLinkCheck = Instant.zero
    private(set) var nextCheck = Instant.distantFuture

    init(mainInterface: String, through filter: OutgoingTCPResetFilter) {
        interfaces = VirtualIPInterfaces(main: mainInterface)
        self.filter = filter
    }

    /// Removes the policy routes that a killed process may have left, unless an upgrade continues with them.
    mutating func configure(_ addresses: [IPAddress], isUpgrade: Bool) {
        for address in addresses where !self.addresses.contains(address) {
            if isUpgrade {
                // The old process's rules are replaced before the first turn, and owners' clients must not be reset.
                rules.append(Rules(address: address, suppressesResets: true, isOwner: false, owners: [], peers: []))
            } else {
                try? LocalRoutes.accept(packetsTo: address, on: nil)
            }
        }
        (self.addresses, nextLinkCheck, nextCheck) = (addresses, .zero, .zero)
    }

    /// - Parameter flows: The connections that belong into the sets.
    mutating func checkIfDue(flows: @autoclosure () -> [IPAddress: [NodeID: Set<TCPFlow>]]) {
        let now = Instant.now()
        guard now >= nextCheck else { return }
        let isActive = rules.contains { $0.isOwner || !$0.owners.isEmpty }
        nextCheck = now + (isActive && failure == nil ? Self.activeCheckInterval : NftablesTable.checkInterval)
        let (previous, hadFailed) = (links, failure.take() != nil)
        do throws(SystemError) {
            let isFullCheck = now >= nextLinkCheck
            if isFullCheck {
                nextLinkCheck = now + NftablesTable.checkInterval
                try findLinks()
            }
            var isOutputDue = isFullCheck && rules.contains(where: \.suppressesResets)
            for link in Set(links.values) {
                let isDamaged = tables[link.name].map {
                    hadFailed || $0.link != link || $0.isDamaged(countingRules: isFullCheck)
                }
                let hasNewAddress = links.contains { $0.value == link && previous[$0.key] != link }
                if isDamaged != false || hasNewAddress {
                    try install(on: link, replacing: isDamaged == true, flows())
                    isOutputDue = true
                }
                if isDamaged == true, !hadFailed { Log.warning("vip: restored the forwarding rules of \(link.name)") }
                guard isFullCheck else { continue }
                try tables[link.name]?.renewLifetimes()
                try updateResetFilter(on: link)
            }
            if isOutputDue { try restrictOutput() }
            for address in routed where isFullCheck { try route(address) }
        } catch { failure = error }
        repairFailure = tables.isEmpty ? nil : failure
        checkCarriers()
    }

    /// Whether another program has put the address on this machine.
    func isHostAddress(_ address: IPAddress) -> Bool { hostAddresses.contains { $0.address == address } }

    /// Whether the peer is on this machine, or in the network of another interface, as its containers are.
    func isOffLink(_ flow: TCPFlow) -> Bool {
        if flow.hasLocalClient || isHostAddress(flow.peer.ip) { return true }
        let networks = hostAddresses.lazy.filter { $0.isNeighbour(flow.peer.ip) }
        return !networks.isEmpty && !networks.contains { $0.interface == links[flow.local.ip]?.index }
    }

    /// A container's network may be newer than the last check.
    mutating func refreshHostAddresses() {
        guard var netlink = try? NetlinkSocket(), let present = try? netlink.addresses() else { return }
        hostAddresses = present.filter { !$0.isVirtual }
    }

    mutating func checkCarriers() {
        let working = Set(links.values).filter { link in
            let flags = try? Self.query(SIOCGIFFLAGS, of: link.name, through: filter.socket).ifr_ifru.ifru_flags
            return flags.map { Int($0) & IFF_RUNNING != 0 } == true
        }
        workingLinks = links.compactMapValues { working.contains($0) ? $0.mac : nil }
    }

    private mutating func findLinks() throws(SystemError) {
        var netlink = try NetlinkSocket()
        let present = try netlink.addresses()
        hostAddresses = present.filter { !$0.isVirtual }
        var found: [IPAddress: ForwardingTable.Link] = [:]
        interfaces.update(addresses, networks: networks, present: present)
        var byName: [String: ForwardingTable.Link] = [:]
        for (address, name) in interfaces.names {
            // The route to the clients leaves with such an address, so its connections cannot stay.
            if present.prefixRoute(for: address, networks[address]) != nil { continue }
            if if_nametoindex(name) == 0 { continue }
            if byName[name] == nil { byName[name] = try Self.link(named: name, through: filter.socket) }
            found[address] = byName[name]
        }
        links = found
        for name in tables.keys where if_nametoindex(name) == 0 { tables.removeValue(forKey: name)?.remove() }
    }

    private static func query(_ code: Int32, of name: String, through socket: Int32) throws(SystemError) -> ifreq {
        var request = ifreq()
        withUnsafeMutableBytes(of: &request.ifr_ifrn) { $0.copyBytes(from: name.utf8.prefix($0.count - 1)) }
        guard ioctl(socket, UInt(code), &request) == 0 else { throw SystemError("query", name) }
        return request
    }

    private static func link(named name: String, through socket: Int32) throws(SystemError) -> ForwardingTable.Link {
        let address = try query(SIOCGIFHWADDR, of: name, through: socket).ifr_ifru.ifru_hwaddr
        guard Int32(address.sa_family) == ARPHRD_ETHER else { throw SystemError("forward on", name, code: EOPNOTSUPP) }
        let mac = withUnsafeBytes(of: address.sa_data) { EthernetAddress(Array($0.prefix(6))) }
        return ForwardingTable.Link(name: name, index: if_nametoindex(name), mac: mac)
    }

    private mutating func install(
        on link: ForwardingTable.Link, replacing: Bool, _ flows: [IPAddress: [NodeID: Set<TCPFlow>]]
    ) throws(SystemError) {
        // Clients must not be reset while the sets are filled.
        try restrictOutput(suppressingAllResets: true)
        var table = try ForwardingTable(link, replacing: replacing, through: filter)
        if tables[link.name] == nil { TrafficControlResetFilter.remove(from: link) }
        // A failure is reported once the filter is needed.
        try? TrafficControlResetFilter.addQdisc(to: link)
        table.filteredAddresses = tables[link.name]?.filteredAddresses ?? []
        tables[link.name] = table
        try table.setRules(rules.filter { links[$0.address] == link })
        for (address, owners) in flows where links[address] == link {
            for (node, flows) in owners { try table.changeFlows(of: node, address, added: Array(flows), removed: []) }
        }
        tables[link.name] = table
    }

    private func restrictOutput(suppressingAllResets: Bool = false) throws(SystemError) {
        try filter.restrictOutput(
            quiet: rules.filter { suppressingAllResets || $0.suppressesResets }.map(\.address),
            suspended: rules.filter(\.isSuspended).map(\.address))
    }

    private mutating func updateResetFilter(on link: ForwardingTable.Link) throws(SystemError) {
        let rules = rules.filter { links[$0.address] == link }
        let forwarded = rules.filter { !$0.owners.isEmpty }.map(\.address)
        if forwarded != tables[link.name]?.filteredAddresses {
            TrafficControlResetFilter.remove(from: link)
            tables[link.name]?.filteredAddresses = forwarded
            try tables[link.name]?.setRules(rules)
        }
        if forwarded.isEmpty { return }
        do throws(SystemError) { try TrafficControlResetFilter.add(for: forwarded, on: link) } catch {
            if !hasWarnedOfResetFilter {
                Log.warning("vip: `nft flush ruleset` can reset forwarded connections: \(error)")
            }
            hasWarnedOfResetFilter = true
        }
    }

    private func route(_ address: IPAddress) throws(SystemError) {
        try LocalRoutes.accept(packetsTo: address, on: links[address]?.name)
    }

    private mutating func change(_ body: (inout Self) throws(SystemError) -> Void) {
        guard failure == nil else { return }
        do throws(SystemError) { try body(&self) } catch {
            Log.warning("vip: setting up the forwarding rules again, because the kernel has refused a change: \(error)")
            (failure, nextCheck) = (error, .zero)
        }
    }

    mutating func changeFlows(of node: NodeID, _ address: IPAddress, added: [TCPFlow], removed: [TCPFlow]) {
        guard let name = links[address]?.name else { return }
        change { kernel throws(SystemError) in
            try kernel.tables[name]?.changeFlows(of: node, address, added: added, removed: removed)
        }
    }

    mutating func grant(_ address: IPAddress, until end: Instant) {
        guard let name = links[address]?.name else { return }
        change { kernel throws(SystemError) in try kernel.tables[name]?.grant(address, until: end) }
    }

    mutating func setRules(_ rules: [Rules]) {
        let (owned, wasRouted) = (Set(rules.filter(\.isOwner).map(\.address)), routed)
        if rules.map(\.owners.isEmpty) != self.rules.map(\.owners.isEmpty) {
            nextLinkCheck = min(nextLinkCheck, .now() + Self.resetFilterDelay)
            nextCheck = min(nextCheck, nextLinkCheck)
        }
        (self.rules, routed) = (rules, owned)
        change { kernel throws(SystemError) in
            for address in owned.subtracting(wasRouted) { try kernel.route(address) }
            for name in Array(kernel.tables.keys) {
                let links = kernel.links
                try kernel.tables[name]?.setRules(rules.filter { links[$0.address]?.name == name })
            }
            try kernel.restrictOutput()
        }
        for address in wasRouted.subtracting(owned) { try? LocalRoutes.accept(packetsTo: address, on: nil) }
    }

    /// The new process of an upgrade continues with the tables and routes. The tc filters never expire, and
    /// would stay for good if its node file turned forwarding off.
    func stop(isUpgrade: Bool) {
        for table in tables.values { TrafficControlResetFilter.remove(from: table.link) }
        if isUpgrade { return }
        for address in routed { try? LocalRoutes.accept(packetsTo: address, on: nil) }
        for table in tables.values { table.remove() }
    }
}
