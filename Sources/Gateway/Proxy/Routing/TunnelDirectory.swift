import HTTP
import Model
import Posix

/// The addresses and upstreams that workers look up in order to connect tunnels from a virtual address, and to continue
/// those of other processes.
struct TunnelDirectory {
    let virtualAddresses: [IPAddress]
    /// WebSockets that continue here are relayed and logged like TCP connections to a listener of this name.
    let continuedWebSockets: TCPListenerState
    /// The upstreams' indices in `RoutingTable.targets`, by the hash of their name.
    let targets: [UInt64: Int32]
    /// Whether a route leads to an upstream with `sourceAddress: "virtual"`.
    let hasMovableWebSockets: Bool

    init(_ configuration: GatewayConfiguration, _ registry: inout CrossReloadStateRegistry) {
        virtualAddresses = configuration.virtualAddresses
        continuedWebSockets = registry.registerTCPListener("(websocket)")
        let movable = Set(configuration.upstreams.lazy.filter { $0.sourceAddress == .virtual }.map(\.name))
        hasMovableWebSockets = configuration.routesByFile.contains { !movable.isDisjoint(with: $0.upstreams) }
        let indices = registry.targets
        targets = Dictionary(
            configuration.upstreams.map { (StableHash.hash($0.name), indices.index(ofUpstream: $0.name)) }
        ) { first, _ in first }
    }
}
