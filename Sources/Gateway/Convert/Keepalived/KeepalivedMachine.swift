import Posix

/// The contents of one keepalived.conf.
struct KeepalivedMachine {
    let file: Directive
    /// The name that the machine needs as a node.
    let name: String
    /// The interface of the first instance, which becomes that of the node file.
    let interface: String?

    static func all(in files: [[Directive]]) -> [KeepalivedMachine] {
        let roots = files.map(Directive.init(enclosing:))
        let ids = roots.compactMap { root in root.all("global_defs").flatMap { $0.used().all("router_id") }.last }
        let names = ids.map { Names.valid($0.value) }
        let areDistinct = Set(names).subtracting(["LVS_DEVEL"]).count == roots.count
        return roots.enumerated().map { index, root in
            KeepalivedMachine(
                file: root, name: areDistinct ? names[index] : "gw\(index + 1)",
                interface: root.all("vrrp_instance").first?.all("interface").last?.value)
        }
    }

    func groups() -> [VRRPGroup] {
        var syncGroups: [String: Directive] = [:]
        for block in file.all("vrrp_sync_group") {
            for line in block.used().all("group").flatMap({ $0.used().children }) {
                for member in [line.used().name] + line.arguments { syncGroups[member] = block }
            }
        }
        let instances = file.all("vrrp_instance").map { VRRPInstance($0, on: self) }
        let groups = instances.grouped { instance in
            ObjectIdentifier(syncGroups[instance.block.value] ?? instance.block)
        }
        return groups.map { members in VRRPGroup(block: syncGroups[members[0].block.value], instances: members) }
    }
}

/// The instances that move together: those of a `vrrp_sync_group`, or a single one.
struct VRRPGroup {
    let block: Directive?
    let instances: [VRRPInstance]

    /// Returns the lines within the blocks of this name, such as `track_script`.
    func tracked(_ name: String) -> [Directive] {
        let owners = instances.map(\.block) + [block].compactMap(\.self)
        return owners.flatMap { $0.all(name) }.flatMap { $0.listedLines() }
    }
}

struct VRRPInstance {
    let block: Directive
    let machine: KeepalivedMachine
    let addresses: [VRRPAddress]
    let priority: Int
    let startsAsMaster: Bool

    init(_ block: Directive, on machine: KeepalivedMachine) {
        self.block = block.used()
        self.machine = machine
        priority = block.all("priority").converted { try Int(word: $0.value) }.last ?? 100
        startsAsMaster = block.all("state").last?.used().value.uppercased() == "MASTER"
        let interface = block.all("interface").last?.used().value
        let lines = block.all("virtual_ipaddress", "virtual_ipaddress_excluded").flatMap { $0.listedLines() }
        addresses = lines.converted { try VRRPAddress($0, defaultInterface: interface) }
        if lines.isEmpty { block.fail("it has no address; if its scripts move one, see docs/cluster/clouds.md") }
    }

    /// keepalived ignores `nopreempt` on a machine that starts as the master or owns the address.
    var preempts: Bool {
        startsAsMaster || priority == 255 || block.all("nopreempt", "preempt").last?.used().name != "nopreempt"
    }

    var peerCount: Int {
        let own = block.all("unicast_src_ip").last?.value
        return block.all("unicast_peer").flatMap(\.children).count { $0.name != own }
    }
}

struct VRRPAddress {
    let line: Directive
    let address: IPAddress
    let withPrefixLength: String
    let interface: String?

    init(_ line: Directive, defaultInterface: String?) throws(Unsupported) {
        guard let address = IPAddress(String(line.name.prefix { $0 != "/" })) else {
            throw Unsupported("this is not an IP address; write the address out")
        }
        self.line = line
        self.address = address
        let length = try IPNetwork(lenient: line.name).prefixLength
        withPrefixLength = length == (address.isIPv4 ? 32 : 128) ? "\(address)" : "\(address)/\(length)"

        var options = Keywords(line.arguments, withValues: "dev label brd broadcast scope peer preferred_lft".words)
        interface = options.take("dev") ?? defaultInterface
        if options.has("use_vmac") { line.report(Note.virtualMAC) }
        if options.has("label") { line.report("the address loses this label; check scripts that look for it") }
        if options.take("scope") ?? "global" != "global" { line.report("the address gets the global scope") }
        for keyword in ["brd", "broadcast", "preferred_lft", "noprefixroute", "no_track"] where options.has(keyword) {
            line.report("the address is added without `\(keyword)`")
        }
        try options.requireNoOthers()
    }
}

extension Directive {
    fileprivate func listedLines() -> [Directive] {
        if !arguments.isEmpty { fail("put its entries between { and }, one on each line") }
        return used().children
    }
}
