import CLinux
import Posix

/// The meaning of an ARP or neighbour discovery packet for an address.
package enum NeighbourEvent: Equatable, Sendable {
    /// The sender has the address: it answered a query for it, or announced it.
    case claim(IPAddress)
    /// The sender asked whether any machine has the address, in order to take it.
    case probe(IPAddress)

    /// Parses a packet without its link-layer header. An ordinary ARP request is no claim, because a machine whose gate
    /// is closed still sends those from a virtual address until the address is removed.
    package init?(_ bytes: [UInt8], protocolNumber: Int32) {
        if protocolNumber == ETH_P_ARP, let sender = NeighbourPacket.arpSender(bytes),
            let target = IPAddress(networkBytes: bytes[24..<28])
        {
            let isReply = bytes[7] == 2
            guard isReply || sender == target || sender.v4 == 0 else { return nil }
            self = sender.v4 == 0 ? .probe(target) : .claim(sender)
        } else if protocolNumber == ETH_P_IPV6, let target = NeighbourPacket.advertisedTarget(bytes) {
            self = .claim(target)
        } else if protocolNumber == ETH_P_IPV6, bytes.count >= 64, bytes[6] == 58, bytes[40] == 135,
            bytes[8..<24].allSatisfy({ $0 == 0 }), let target = IPAddress(networkBytes: bytes[48..<64])
        {
            self = .probe(target)
        } else {
            return nil
        }
    }

    /// A classic BPF program that accepts ARP packets, neighbour solicitations and neighbour advertisements, unless they
    /// belong to a VLAN on top of the interface.
    static var filter: [sock_filter] {
        func load(_ size: Int32, _ offset: Int32) -> sock_filter {
            sock_filter(code: UInt16(BPF_LD | size | BPF_ABS), jt: 0, jf: 0, k: UInt32(bitPattern: offset))
        }
        func jump(_ test: Int32, _ value: Int32, yes: UInt8, no: UInt8) -> sock_filter {
            sock_filter(code: UInt16(BPF_JMP | test | BPF_K), jt: yes, jf: no, k: UInt32(value))
        }
        func accept(_ bytes: UInt32) -> sock_filter {
            sock_filter(code: UInt16(BPF_RET | BPF_K), jt: 0, jf: 0, k: bytes)
        }
        return [
            load(BPF_H, SKF_AD_OFF + SKF_AD_PROTOCOL),
            jump(BPF_JEQ, ETH_P_ARP, yes: 6, no: 0), jump(BPF_JEQ, ETH_P_IPV6, yes: 0, no: 10),
            load(BPF_B, 6), jump(BPF_JEQ, 58, yes: 0, no: 8),
            load(BPF_B, 40), jump(BPF_JEQ, 135, yes: 1, no: 0), jump(BPF_JEQ, 136, yes: 0, no: 5),
            load(BPF_W, SKF_AD_OFF + SKF_AD_VLAN_TAG_PRESENT), jump(BPF_JEQ, 0, yes: 2, no: 0),
            load(BPF_W, SKF_AD_OFF + SKF_AD_VLAN_TAG), jump(BPF_JSET, 0xfff, yes: 1, no: 0),
            accept(128), accept(0),
        ]
    }
}
