import Glibc
import Posix

extension Sequence<InterfaceAddress> {
    /// Returns the index of the interface whose network contains the virtual `address`, or nil if there is none.
    /// `preferred` wins if it qualifies, and otherwise the longest prefix.
    package func interface(forVirtual address: IPAddress, preferring preferred: UInt32) -> UInt32? {
        let matches = filter { $0.isNeighbour(address) }
        if matches.contains(where: { $0.interface == preferred }) { return preferred }
        return matches.max { ($0.prefixLength, $1.interface) < ($1.prefixLength, $0.interface) }?.interface
    }

    /// Returns the name of the interface whose network contains the virtual `address`, or nil if there is none. `main`
    /// is the interface that the node file names.
    package func interfaceName(forVirtual address: IPAddress, preferring main: String) -> String? {
        interface(forVirtual: address, preferring: if_nametoindex(main)).flatMap(interfaceName(at:))
    }
}

package func interfaceName(at index: UInt32) -> String? {
    var name = [CChar](repeating: 0, count: Int(IF_NAMESIZE))
    guard if_indextoname(index, &name) != nil else { return nil }
    return String(decoding: name.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
}
