import CLinux
import Glibc
import Posix

/// The expressions that match the packets of one virtual address.
struct PacketMatch {
    private let address: IPAddress
    private let addressBytes: UInt32
    private let sourceOffset: UInt32

    init(_ address: IPAddress) {
        self.address = address
        (addressBytes, sourceOffset) = address.isIPv4 ? (4, 12) : (16, 8)
    }

    var protocolNumber: UInt16 { UInt16(address.isIPv4 ? ETH_P_IP : ETH_P_IPV6) }
    var protocolOffset: UInt32 { address.isIPv4 ? 9 : 6 }
    var sourceField: (offset: UInt32, length: UInt32) { (sourceOffset, addressBytes) }
    var source: [NftablesAttribute] { .payload(offset: sourceOffset, length: addressBytes) }
    var destination: [NftablesAttribute] { .payload(offset: sourceOffset + addressBytes, length: addressBytes) }
    var isFrom: [NftablesAttribute] { source + .compare(address.networkBytes) }
    var isTo: [NftablesAttribute] { destination + .compare(address.networkBytes) }

    static func isFrom(_ mac: EthernetAddress) -> [NftablesAttribute] {
        .payload(NFT_PAYLOAD_LL_HEADER, offset: 6, length: 6) + .compare(mac.bytes)
    }

    func hasProtocol(_ number: Int) -> [NftablesAttribute] {
        .payload(offset: protocolOffset, length: 1) + .compare([UInt8(number)])
    }

    private func transport(offset: UInt32, length: UInt32, into register: UInt32 = NFT_REG_1.rawValue)
        -> [NftablesAttribute]
    {
        .payload(NFT_PAYLOAD_TRANSPORT_HEADER, offset: offset, length: length, into: register)
    }

    var isSYN: [NftablesAttribute] {
        hasProtocol(IPPROTO_TCP) + transport(offset: 13, length: 1) + .mask([0x12]) + .compare([0x02])
    }

    /// The kernel's reply to a SYN for a closed port is an RST with ACK and the sequence number 0.
    var isRefusal: [NftablesAttribute] {
        let hasFlags: [NftablesAttribute] = transport(offset: 13, length: 1) + .compare([0x14])
        return hasProtocol(IPPROTO_TCP) + hasFlags + transport(offset: 4, length: 4) + .compare([0, 0, 0, 0])
    }

    var isReset: [NftablesAttribute] { hasOnlyReset(among: 0x04) }

    /// The kernel's reply to a segment of an unknown connection. It aborts its own connections with RST and ACK, and
    /// `EarlyConnectionResets` sets PSH.
    var isBareReset: [NftablesAttribute] { hasOnlyReset(among: 0x1c) }

    /// Some kernels locate the transport header of outgoing frames wrongly, so the offset counts from the IP header.
    private func hasOnlyReset(among flags: UInt8) -> [NftablesAttribute] {
        hasProtocol(IPPROTO_TCP) + .payload(offset: address.isIPv4 ? 33 : 53, length: 1) + .mask([flags])
            + .compare([0x04])
    }

    /// "Destination unreachable" includes "fragmentation needed", whose counterpart in IPv6 is "packet too big".
    var isICMPError: [NftablesAttribute] {
        hasProtocol(address.isIPv4 ? IPPROTO_ICMP : IPPROTO_ICMPV6) + transport(offset: 0, length: 1)
            + .compare([address.isIPv4 ? 3 : 2])
    }

    /// Loads the source address and port into consecutive registers.
    var sourceEndpoint: [NftablesAttribute] { source + transport(offset: 0, length: 2, into: portRegister) }

    /// Loads the peer's address and both ports into consecutive registers.
    var flow: [NftablesAttribute] {
        hasProtocol(IPPROTO_TCP) + sourceEndpoint + transport(offset: 2, length: 2, into: portRegister + 1)
    }

    private var portRegister: UInt32 { NFT_REG32_00.rawValue + addressBytes / 4 }
}
