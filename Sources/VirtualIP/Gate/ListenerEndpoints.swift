import CLinux
import Glibc
import Posix

/// The nftables sets of the virtual addresses and ports at which the kernel must refuse no connection. A killed
/// gateway's listeners close before its guard can close the gate, and a client whose SYN is ignored meanwhile
/// retransmits it to the next holder.
struct ListenerEndpoints: Sendable {
    /// The guard's lease renewals wait for the transaction that fills the sets.
    private static let maxCount: Int = 512
    private static let versions: [IPAddress] = [IPAddress(v4: 0), IPAddress(high: 0, low: 0)]

    private var endpoints: [SocketAddress] = []
    /// The kernel's listing of the sets after the last update. Loading a saved ruleset can bring back older elements.
    private var listing: [UInt8]?

    private static func setName(for address: IPAddress) -> String { address.isIPv4 ? "listeners4" : "listeners6" }

    static func addSetsAndRules(to batch: inout NftablesBatch) {
        for version in versions {
            let match: PacketMatch = PacketMatch(version)
            batch.addSet(setName(for: version), ofAddressesLike: version, withPorts: 1)
            batch.addRule(
                protocolNumber: match.protocolNumber,
                match.isRefusal + match.sourceEndpoint + .lookup(setName(for: version)) + .drop)
        }
    }

    /// Leaves out the ports on which nothing listens, because their clients must not wait for a timeout.
    static func open(at addresses: [IPAddress], ports: ServedPorts) throws(SystemError) -> [SocketAddress] {
        let listeners: Set<SocketAddress> = try SocketDiagnostics().listeners()
        var endpoints: [SocketAddress] = []
        for port in Set(listeners.map(\.port)).sorted() where endpoints.count < maxCount {
            endpoints += addresses.map { SocketAddress(ip: $0, port: port) }.filter { endpoint in
                // A listener on [::] accepts IPv4 too.
                let bindings: [IPAddress] = versions.dropFirst(endpoint.ip.isIPv4 ? 0 : 1) + [endpoint.ip]
                return ports.contains(endpoint)
                    && bindings.contains { listeners.contains(SocketAddress(ip: $0, port: port)) }
            }
        }
        return Array(endpoints.prefix(maxCount))
    }

    mutating func update(to wanted: [SocketAddress], in table: inout NftablesTable) throws(SystemError) {
        if wanted == endpoints, listing == Self.list(in: &table) { return }
        try table.commit("update the listeners in the TCP reset filter") { batch in
            for version in Self.versions {
                let set: [NftablesAttribute] = batch.reference(to: Self.setName(for: version))
                let keys: [[UInt8]] = wanted.filter { $0.ip.isIPv4 == version.isIPv4 }.map {
                    NftablesBatch.key($0.ip, ports: [$0.port])
                }
                batch.append(NFT_MSG_DELSETELEM, 0, set)
                if !keys.isEmpty { batch.append(NFT_MSG_NEWSETELEM, NLM_F_CREATE, set + [.elements(keys: keys)]) }
            }
        }
        (endpoints, listing) = (wanted, Self.list(in: &table))
    }

    private static func list(in table: inout NftablesTable) -> [UInt8] {
        versions.flatMap { table.encodedElements(of: setName(for: $0)) }
    }
}
