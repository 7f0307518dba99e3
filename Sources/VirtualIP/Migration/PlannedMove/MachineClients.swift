import CLinux
import Glibc
import Posix

/// Tells which clients no other node can reach: those on this machine, and its containers and virtual machines.
struct MachineClients {
    private let bridges: [InterfaceAddress]

    /// - Parameter addresses: The virtual addresses. A bridge that has one of them leads to the other nodes.
    init(of addresses: Set<IPAddress>) {
        guard var socket = try? NetlinkSocket(), let present = try? socket.addresses() else {
            bridges = []
            return
        }
        let shared = Set(
            present.filter { own in addresses.contains { $0 == own.address || own.isNeighbour($0) } }.map(\.interface))
        let others = Set(present.map(\.interface)).subtracting(shared).filter { Self.isBridge($0, through: socket.raw) }
        bridges = present.filter { others.contains($0.interface) }
    }

    func includes(_ flow: TCPFlow) -> Bool { flow.hasLocalClient || bridges.contains { $0.isNeighbour(flow.peer.ip) } }

    /// Asks for the driver's name, which follows the command ETHTOOL_GDRVINFO in `ethtool_drvinfo` (linux/ethtool.h).
    private static func isBridge(_ interface: UInt32, through socket: Int32) -> Bool {
        guard let name = interfaceName(at: interface) else { return false }
        var information: [UInt32] = [3] + Array(repeating: 0, count: 48)
        return information.withUnsafeMutableBytes { bytes in
            var request = ifreq()
            withUnsafeMutableBytes(of: &request.ifr_ifrn) { $0.copyBytes(from: name.utf8) }
            request.ifr_ifru.ifru_data = bytes.baseAddress!.assumingMemoryBound(to: CChar.self)
            return ioctl(socket, UInt(SIOCETHTOOL), &request) == 0 && bytes.dropFirst(4).starts(with: "bridge\0".utf8)
        }
    }
}
