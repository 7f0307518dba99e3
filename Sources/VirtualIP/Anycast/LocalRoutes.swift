import CLinux
import Glibc
import Posix

/// Routes of type `local`, with which the kernel accepts packets for addresses that are on no interface. A routing daemon
/// does not announce them, so a node that has withdrawn can serve the packets that routers still send to it.
package enum LocalRoutes {
    private enum Selector {
        case transport(UInt8)
        case injected
    }

    /// The metric tells these routes from those that the kernel adds for an address, and from an operator's.
    private static let metric: UInt32 = 26_487
    private static let policyTable: UInt32 = 26_487
    /// The rule comes before those of VPNs and container networks, which may match any packet.
    private static let rulePriority: UInt32 = 7

    package static func add(_ addresses: some Sequence<IPAddress>) {
        change(addresses, Int32(RTM_NEWROUTE), flags: NLM_F_CREATE | NLM_F_REPLACE, "add a local route to")
    }

    package static func remove(_ addresses: some Sequence<IPAddress>) {
        change(addresses, Int32(RTM_DELROUTE), flags: 0, "remove the local route to")
    }

    /// Makes the kernel accept the TCP and ICMP packets for `address` that arrive on `interface`, or on none if that is
    /// nil, and those that it injects with `passMark`. To ARP and to this machine's own clients, the address remains
    /// another node's.
    static func accept(packetsTo address: IPAddress, on interface: String?) throws(SystemError) {
        var socket = try NetlinkSocket()
        let flags = interface == nil ? 0 : NLM_F_CREATE | NLM_F_EXCL
        let expected = interface == nil ? [ESRCH, ENOENT, EOPNOTSUPP, EAFNOSUPPORT] : [EEXIST]
        let icmp = address.isIPv4 ? IPPROTO_ICMP : IPPROTO_ICMPV6
        for selector: Selector? in [nil, .injected, .transport(UInt8(IPPROTO_TCP)), .transport(UInt8(icmp))] {
            let sequence = socket.nextSequence()
            let message =
                selector.map { ruleRequest(flags, address, interface, $0, sequence) }
                ?? request(
                    Int32(interface == nil ? RTM_DELROUTE : RTM_NEWROUTE), flags, address, sequence, table: policyTable)
            do throws(SystemError) { try socket.change("change the policy route to", address, message) } catch {
                if !expected.contains(error.code) { throw error }
            }
        }
    }

    /// The numbers are those of linux/fib_rules.h, whose header has the layout of `rtmsg`. The rule passes for the
    /// kernel's own, because systemd-networkd deletes others.
    private static func ruleRequest(
        _ flags: Int32, _ address: IPAddress, _ interface: String?, _ selector: Selector, _ sequence: UInt32
    ) -> [UInt8] {
        let (destination, inputName, priority, table): (UInt16, UInt16, UInt16, UInt16) = (1, 3, 6, 15)
        let (mark, origin, ipProtocol, actionToTable): (UInt16, UInt16, UInt16, UInt8) = (10, 21, 22, 1)
        let type = Int32(interface == nil ? RTM_DELRULE : RTM_NEWRULE)
        var message = NetlinkMessageBuilder(type: type, flags: NLM_F_REQUEST | NLM_F_ACK | flags, sequence)
        var body = rtmsg()
        (body.rtm_family, body.rtm_dst_len) = address.isIPv4 ? (UInt8(AF_INET), 32) : (UInt8(AF_INET6), 128)
        body.rtm_type = actionToTable
        message.append(body)
        message.appendAttribute(destination, address.networkBytes)
        switch selector {
        case .transport(let number):
            if let interface { message.appendAttribute(inputName, Array(interface.utf8) + [0]) }
            message.appendAttribute(ipProtocol, [number])
        case .injected: message.appendAttribute(mark, withUnsafeBytes(of: NftablesBatch.passMark) { Array($0) })
        }
        message.appendAttribute(origin, [UInt8(RTPROT_KERNEL)])
        for (attribute, value) in [(priority, rulePriority), (table, policyTable)] {
            message.appendAttribute(attribute, withUnsafeBytes(of: value) { Array($0) })
        }
        return message.finished()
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

    private static func request(
        _ type: Int32, _ flags: Int32, _ address: IPAddress, _ sequence: UInt32, table: UInt32 = RT_TABLE_LOCAL.rawValue
    ) -> [UInt8] {
        var message = NetlinkMessageBuilder(type: type, flags: NLM_F_REQUEST | NLM_F_ACK | flags, sequence)
        var body = rtmsg()
        body.rtm_family = UInt8(address.isIPv4 ? AF_INET : AF_INET6)
        body.rtm_dst_len = address.isIPv4 ? 32 : 128
        body.rtm_protocol = UInt8(RTPROT_STATIC)
        body.rtm_scope = UInt8(RT_SCOPE_HOST.rawValue)
        body.rtm_type = UInt8(RTN_LOCAL)
        message.append(body)
        message.appendAttribute(UInt16(RTA_TABLE.rawValue), withUnsafeBytes(of: table) { Array($0) })
        message.appendAttribute(UInt16(RTA_DST.rawValue), address.networkBytes)
        message.appendAttribute(UInt16(RTA_OIF.rawValue), withUnsafeBytes(of: if_nametoindex("lo")) { Array($0) })
        message.appendAttribute(UInt16(RTA_PRIORITY.rawValue), withUnsafeBytes(of: metric) { Array($0) })
        return message.finished()
    }
}
