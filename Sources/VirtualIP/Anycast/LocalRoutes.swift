import CLinux
import Glibc
import Posix

/// Routes of type `local`, with which the kernel accepts packets for addresses that are on no interface. A routing daemon
/// does not announce them, so a node that has withdrawn can serve the packets that routers still send to it.
package enum LocalRoutes {
    /// The metric tells these routes from those that the kernel adds for an address, and from an operator's.
    private static let metric: UInt32 = 26_487

    package static func add(_ addresses: some Sequence<IPAddress>) {
        change(addresses, Int32(RTM_NEWROUTE), flags: NLM_F_CREATE | NLM_F_REPLACE, "add a local route to")
    }

    package static func remove(_ addresses: some Sequence<IPAddress>) {
        change(addresses, Int32(RTM_DELROUTE), flags: 0, "remove the local route to")
    }

    private static func change(_ addresses: some Sequence<IPAddress>, _ type: Int32, flags: Int32, _ operation: String)
    {
        for address in addresses {
            do throws(SystemError) {
                var socket = try NetlinkSocket()
                let request = request(type, flags, address, socket.nextSequence())
                try socket.change(operation, address, request)
            } catch {
                if ![ESRCH, ENOENT, EOPNOTSUPP].contains(error.code) { Log.warning("vip: \(error)") }
            }
        }
    }

    private static func request(_ type: Int32, _ flags: Int32, _ address: IPAddress, _ sequence: UInt32) -> [UInt8] {
        var message = NetlinkMessageBuilder(type: type, flags: NLM_F_REQUEST | NLM_F_ACK | flags, sequence)
        var body = rtmsg()
        body.rtm_family = UInt8(address.isIPv4 ? AF_INET : AF_INET6)
        body.rtm_dst_len = address.isIPv4 ? 32 : 128
        body.rtm_table = UInt8(RT_TABLE_LOCAL.rawValue)
        body.rtm_protocol = UInt8(RTPROT_STATIC)
        body.rtm_scope = UInt8(RT_SCOPE_HOST.rawValue)
        body.rtm_type = UInt8(RTN_LOCAL)
        message.append(body)
        message.appendAttribute(UInt16(RTA_DST.rawValue), address.networkBytes)
        message.appendAttribute(UInt16(RTA_OIF.rawValue), withUnsafeBytes(of: if_nametoindex("lo")) { Array($0) })
        message.appendAttribute(UInt16(RTA_PRIORITY.rawValue), withUnsafeBytes(of: metric) { Array($0) })
        return message.finished()
    }
}
