import HTTP
import Model
import Posix
import Raft
import VirtualIP

/// Records the machine on which the node last had a quorum, for `CloneCheck`. A clone that has only run in isolation
/// thus still names its original.
struct LastMachineFile {
    private static let title: String = "gwnode last machine 1"
    /// A bond can change its MAC address at any time.
    private static let interval: Nanoseconds = .seconds(10)

    let path: String
    private var saved: MachineIdentity?
    private var nextCheck: Instant = .zero

    init(dataDirectory: String) { path = "\(dataDirectory)/last-machine" }

    func load() -> MachineIdentity? {
        guard let bytes = try? readFile(path, limit: 1024),
            let text = try? ChecksummedTextFile.decode(bytes, title: Self.title),
            let address = try? IPAddress(text.value("address")), let mac = try? text.value("mac")
        else { return nil }
        return MachineIdentity(address: address, mac: mac)
    }

    mutating func saveIfDue(_ context: NodeContext, at now: Instant) {
        guard now >= nextCheck, let status = context.raft.status, status.raft.hasQuorum else { return }
        nextCheck = now + Self.interval
        guard let own = try? Self.raftAddress(of: context.configuration, status.peers),
            let current = MachineIdentity(own)
        else { return }
        let previous: MachineIdentity? = saved ?? load()
        saved = current
        if current == previous { return }
        let file: ChecksummedTextFile = ChecksummedTextFile(
            title: Self.title,
            lines: [.init(key: "address", value: "\(current.address)"), .init(key: "mac", value: current.mac)])
        saveFile(path, file.encoded()) { Log.warning("members: a clone of this machine would go unnoticed: \($0)") }
    }

    /// If the node file has a host name, this is the address in the network of a peer, or else of a default gateway.
    private static func raftAddress(of node: NodeConfiguration, _ peers: [RaftStatus.Peer]) throws(SystemError)
        -> InterfaceAddress?
    {
        var netlink: NetlinkSocket = try NetlinkSocket()
        let addresses: [InterfaceAddress] = try netlink.addresses()
        if let address = node.localPeer?.raft.numericAddress?.ip { return addresses.first { $0.address == address } }
        func address(beside others: [IPAddress]) -> InterfaceAddress? {
            addresses.first { own in others.contains(where: own.isNeighbour) }
        }
        if let own = address(beside: peers.compactMap(\.resolved?.ip)) { return own }
        return address(beside: try netlink.defaultGateways().map(\.address))
    }
}
