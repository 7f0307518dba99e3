import Posix

package enum ConnectionSelection: Equatable, Sendable {
    case all(Set<IPAddress>)
    /// The connections that another node could have rebuilt from their records.
    case rebuildable(IPAddress, among: Set<TCPFlow>)
    case flows(IPAddress, Set<TCPFlow>)
    /// Sockets that are behind their peers. One may be either end of a tunnel, whose other end is then `unproven`.
    case stale(IPAddress, Set<TCPFlow>, unproven: Set<TCPFlow>)

    package var addresses: Set<IPAddress> {
        switch self {
        case .all(let addresses): addresses
        case .rebuildable(let address, _), .flows(let address, _), .stale(let address, _, _): [address]
        }
    }

    /// - Parameter backend: The other connection of a tunnel that uses the virtual address for both.
    package func includes(_ flow: TCPFlow, backend: TCPFlow? = nil, isRebuildable: Bool) -> Bool {
        switch self {
        case .all(let addresses): addresses.contains(flow.local.ip)
        case .rebuildable(_, let flows): isRebuildable && flows.contains(flow)
        case .flows(_, let flows): flows.contains(flow)
        case .stale(_, let flows, _): flows.contains(flow) || backend.map(flows.contains) == true
        }
    }
}
