import Model
import Posix
import Synchronization
import TLS

extension Schema where Value == NetworkList {
    static var networkList: Schema {
        // Long lists are often joined from several sources, so they may repeat a network.
        let (short, long) = (list(ofNetworks: .network.distinct()), list(ofNetworks: .network))
        return Schema(short.shape, write: short.write) { node, reader in
            guard let elements = node.elements, elements.count > GatewayLimits.shortListNetworks else {
                return short.read(node, &reader)
            }
            return LongNetworkLists.list(writtenAs: reader.literal(of: node)) { long.read(node, &reader) }
        }.readOnce()
    }

    private static func list(ofNetworks network: Schema<IPNetwork>) -> Schema {
        let array = Schema<[IPNetwork]>.array(of: network, count: 0...GatewayLimits.listedNetworks)
        return array.map(write: { list in array.write(Array(list)) }, { networks in NetworkList(networks) })
    }
}

/// The long lists that are in use, by the digest of their text. Each part reads the policies that it inherits anew, and so
/// does each revision, but they all share one copy.
private enum LongNetworkLists {
    private struct Entry {
        weak var list: NetworkList?
    }

    private static let entries = Lock<[[UInt8]: Entry]>([:])
    /// A new list is read several times before a routing table holds it.
    private static let newest = Lock<NetworkList?>(nil)

    static func list(writtenAs text: ArraySlice<UInt8>, orRead read: () -> NetworkList?) -> NetworkList? {
        var hasher = SHA256Hasher()
        text.withUnsafeBytes { bytes in hasher.update(bytes) }
        let digest = hasher.finish()
        if let known = entries.withLock({ entries in entries[digest]?.list }) { return known }
        guard let list = read() else { return nil }
        entries.withLock { entries in
            entries = entries.filter { _, entry in entry.list != nil }
            entries[digest] = Entry(list: list)
        }
        newest.withLock { newest in newest = list }
        return list
    }
}
