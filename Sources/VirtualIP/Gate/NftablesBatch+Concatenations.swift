import CLinux
import Posix

/// Sets whose keys are an address followed by ports.
extension NftablesBatch {
    mutating func addSet(_ name: String, ofAddressesLike address: IPAddress, withPorts count: Int) {
        // These are the numbers by which `nft` knows ipv4_addr, ipv6_addr and inet_service.
        let keyType: UInt32 = (0..<count).reduce(address.isIPv4 ? 7 : 8) { type, _ in type << 6 | 13 }
        let keyBytes: Int = Self.key(address, ports: Array(repeating: 0, count: count)).count
        append(
            NFT_MSG_NEWSET, NLM_F_CREATE,
            [
                .string(NFTA_SET_TABLE, table), .string(NFTA_SET_NAME, name), .number(NFTA_SET_ID, sequence),
                .number(NFTA_SET_KEY_LEN, UInt32(keyBytes)), .number(NFTA_SET_KEY_TYPE, keyType),
            ])
    }

    /// Each field of a concatenation is padded to four bytes.
    static func key(_ address: IPAddress, ports: [UInt16]) -> [UInt8] {
        ports.reduce(address.networkBytes) { $0 + [UInt8($1 >> 8), UInt8($1 & 0xff), 0, 0] }
    }

    func reference(to set: String) -> [NftablesAttribute] {
        [.string(NFTA_SET_ELEM_LIST_TABLE, table), .string(NFTA_SET_ELEM_LIST_SET, set)]
    }
}
