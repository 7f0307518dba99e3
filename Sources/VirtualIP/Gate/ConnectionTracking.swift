import CLinux
import Posix

/// Tells netfilter's connection tracking about connections whose handshake took place on another machine. A stateful
/// firewall would otherwise take their packets for invalid, or for new connections that lack a SYN, and drop them.
package struct ConnectionTracking: Sendable {
    /// The attribute numbers of linux/netfilter/nfnetlink_conntrack.h, which are unique only within their parent.
    private struct Attribute: RawRepresentable {
        let rawValue: UInt32

        static let original = Self(rawValue: 1), reply = Self(rawValue: 2), status = Self(rawValue: 3)
        static let protocolInfo = Self(rawValue: 4), timeout = Self(rawValue: 7)
        static let addresses = Self(rawValue: 1), ports = Self(rawValue: 2)
        static let source4 = Self(rawValue: 1), destination4 = Self(rawValue: 2)
        static let source6 = Self(rawValue: 3), destination6 = Self(rawValue: 4)
        static let protocolNumber = Self(rawValue: 1), sourcePort = Self(rawValue: 2),
            destinationPort = Self(rawValue: 3)
        static let tcp = Self(rawValue: 1), state = Self(rawValue: 1)
        static let originalFlags = Self(rawValue: 4), replyFlags = Self(rawValue: 5)
    }

    /// IPS_SEEN_REPLY, IPS_ASSURED and IPS_CONFIRMED.
    private static let status: UInt32 = 0b1110
    private static let established: UInt8 = 3
    /// IP_CT_TCP_FLAG_BE_LIBERAL, which turns off the check of sequence numbers against windows that were never seen.
    private static let beLiberal: UInt8 = 8
    /// The first packet replaces this with the machine's own timeout.
    private static let timeoutSeconds: UInt32 = 3600
    private static let flowsPerSend = 64

    private let filter: OutgoingTCPResetFilter?

    package init(through filter: OutgoingTCPResetFilter?) { self.filter = filter }

    /// Records `flows` as established. Does nothing on a machine that tracks no connections.
    package func admit(_ flows: [ConnectionRebuildRecord.Flow]) {
        guard let filter, !flows.isEmpty, FailoverSysctlCheck.readSysctl("net/netfilter/nf_conntrack_count") ?? 0 > 0
        else { return }
        for chunk in flows.chunks(of: Self.flowsPerSend) {
            try? filter.withSocket { $0.sendUnacknowledged(chunk.flatMap(Self.message)) }
        }
    }

    private static func message(for flow: ConnectionRebuildRecord.Flow) -> [UInt8] {
        // The low byte of the type is IPCTNL_MSG_CT_NEW, which is zero.
        var message = NetlinkMessageBuilder(type: NFNL_SUBSYS_CTNETLINK << 8, flags: NLM_F_REQUEST | NLM_F_CREATE, 0)
        message.append(nfgenmsg(nfgen_family: UInt8(flow.local.family), version: UInt8(NFNETLINK_V0), res_id: 0))
        let tcp: [NftablesAttribute] = [
            NftablesAttribute(Attribute.state, [established]),
            NftablesAttribute(Attribute.originalFlags, [beLiberal, beLiberal]),
            NftablesAttribute(Attribute.replyFlags, [beLiberal, beLiberal]),
        ]
        let attributes: [NftablesAttribute] = [
            .nested(Attribute.original, tuple(from: flow.peer, to: flow.local)),
            .nested(Attribute.reply, tuple(from: flow.local, to: flow.peer)),
            .number(Attribute.status, status), .number(Attribute.timeout, timeoutSeconds),
            .nested(Attribute.protocolInfo, [.nested(Attribute.tcp, tcp)]),
        ]
        for attribute in attributes { message.appendAttribute(attribute.type, attribute.bytes) }
        return message.finished()
    }

    private static func tuple(from source: SocketAddress, to destination: SocketAddress) -> [NftablesAttribute] {
        func bytes(_ port: UInt16) -> [UInt8] { [UInt8(port >> 8), UInt8(port & 0xff)] }
        let isIPv4 = source.ip.isIPv4
        let addresses = [
            NftablesAttribute(isIPv4 ? Attribute.source4 : Attribute.source6, source.ip.networkBytes),
            NftablesAttribute(isIPv4 ? Attribute.destination4 : Attribute.destination6, destination.ip.networkBytes),
        ]
        let ports = [
            NftablesAttribute(Attribute.protocolNumber, [UInt8(IPPROTO_TCP)]),
            NftablesAttribute(Attribute.sourcePort, bytes(source.port)),
            NftablesAttribute(Attribute.destinationPort, bytes(destination.port)),
        ]
        return [.nested(Attribute.addresses, addresses), .nested(Attribute.ports, ports)]
    }
}
