import Posix

package enum ConnectionSelection: Equatable, Sendable {
    case all(Set<IPAddress>)
    /// The connections that another node could have rebuilt from their records.
    case rebuildable(IPAddress, among: Set<TCPFlow>)
    case flows(IPAddress, Set<TCPFlow>)

    package var addresses: Set<IPAddress> {
        switch self {
        case .all(let addresses): addresses
        case .rebuildable(let address, _), .flows(let address, _): [address]
        }
    }

    package func includes(_ flow: TCPFlow, isRebuildable: Bool) -> Bool {
        switch self {
        case .all(let addresses): addresses.contains(flow.local.ip)
        case .rebuildable(_, let flows): isRebuildable && flows.contains(flow)
        case .flows(_, let flows): flows.contains(flow)
        }
    }
}
