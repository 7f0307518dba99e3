import CLinux
import Posix

/// Finds out whether other programs keep large sets in nftables, such as blocklists.
///
/// `nft` starts reading again after every transaction, so it cannot read such sets between two renewals of the short
/// lease. Loading one also holds the lock that renewals need.
package struct NftablesSetProbe: ~Copyable {
    /// This is a few thousand elements, which `nft` reads in about one heartbeat interval.
    private static let maxBytes: Int = 64 << 10
    /// A set that is flushed and filled again should not shorten the lease in between.
    private static let intervalWhileLarge: Nanoseconds = .seconds(30)
    private static let ownTablePrefix: [UInt8] = Array("gwnode-".utf8)

    private var socket: NetfilterSocket?
    private var foundAt: Instant?

    package init() {}

    package mutating func hasLargeSets(at now: Instant) -> Bool {
        if let foundAt, now - foundAt < Self.intervalWhileLarge { return true }
        // Only closing its socket abandons a dump. That delays renewals, so it waits until the lease is long.
        if foundAt != nil || socket == nil { socket = try? NetfilterSocket() }
        foundAt = exceedsLimit() ? now : nil
        return foundAt != nil
    }

    private mutating func exceedsLimit() -> Bool {
        var remaining: Int = Self.maxBytes
        var sets: [(family: UInt8, names: [NftablesAttribute])] = []
        socket?.dump(NFT_MSG_GETSET, family: UInt8(NFPROTO_UNSPEC), []) { family, attributes in
            guard let table = attributes.attribute(NFTA_SET_TABLE.rawValue), !table.starts(with: Self.ownTablePrefix),
                let set = attributes.attribute(NFTA_SET_NAME.rawValue)
            else { return true }
            let names: [NftablesAttribute] = [
                NftablesAttribute(NFTA_SET_ELEM_LIST_TABLE, Array(table)),
                NftablesAttribute(NFTA_SET_ELEM_LIST_SET, Array(set)),
            ]
            sets.append((family, names))
            remaining -= attributes.count
            return remaining > 0
        }
        for set in sets where remaining > 0 {
            socket?.dump(NFT_MSG_GETSETELEM, family: set.family, set.names) { _, elements in
                remaining -= elements.count
                return remaining > 0
            }
        }
        return remaining <= 0
    }
}
