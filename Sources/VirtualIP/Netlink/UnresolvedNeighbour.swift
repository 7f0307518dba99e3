import CLinux
import Glibc
import Posix

/// A neighbour whose MAC address the kernel is still asking for, as it is after a lost carrier. Packets to it wait in
/// a queue for up to 3 s, even if their socket has been destroyed.
package struct UnresolvedNeighbour: Equatable, Sendable {
    let address: IPAddress
    let interface: UInt32

    /// NDA_FLAGS_EXT, which older headers lack. It marks the entries that a program such as Cilium keeps resolved.
    private static let extendedFlagsAttribute: UInt32 = 15

    /// Parses the body of RTM_NEWNEIGH. Returns nil for a neighbour in any other state, or one that a program has added.
    init?(_ body: Slice<UnsafeRawBufferPointer>) {
        let attributes: Slice<UnsafeRawBufferPointer> = body.dropFirst(MemoryLayout<ndmsg>.size)
        guard let message = body.read(ndmsg.self), Int32(message.ndm_state) == NUD_INCOMPLETE,
            Int32(message.ndm_flags) & NTF_EXT_LEARNED == 0, attributes.attribute(Self.extendedFlagsAttribute) == nil,
            let value = attributes.attribute(UInt32(NDA_DST)), let address = IPAddress(networkBytes: value)
        else { return nil }
        (self.address, interface) = (address, UInt32(bitPattern: message.ndm_ifindex))
    }

    /// Call this before the gate reopens, once the connections that another node may continue are gone. A client could
    /// otherwise mix their segments with the other node's response.
    static func discardQueuedPackets() {
        do throws(SystemError) {
            var socket = try NetlinkSocket()
            for neighbour in try socket.unresolvedNeighbours() { try neighbour.remove(through: &socket) }
        } catch { Log.warning("vip: cannot discard the queued segments of dropped connections: \(error)") }
    }

    /// Deleting the entry in its present state would fail the connects that wait for it, so it is reset first.
    private func remove(through socket: inout NetlinkSocket) throws(SystemError) {
        for type in [RTM_NEWNEIGH, RTM_DELNEIGH] {
            let message: [UInt8] = request(Int32(type), socket.nextSequence())
            do throws(SystemError) { try socket.change("remove the neighbour", address, message) } catch {
                if error.code != ENOENT, error.code != ENODEV { throw error }
            }
        }
    }

    private func request(_ type: Int32, _ sequence: UInt32) -> [UInt8] {
        var message = NetlinkMessageBuilder(type: type, flags: NLM_F_REQUEST | NLM_F_ACK, sequence)
        var body = ndmsg()
        body.ndm_family = UInt8(address.isIPv4 ? AF_INET : AF_INET6)
        body.ndm_ifindex = Int32(bitPattern: interface)
        body.ndm_state = UInt16(NUD_NONE)
        message.append(body)
        message.appendAttribute(UInt16(NDA_DST), address.networkBytes)
        return message.finished()
    }
}
