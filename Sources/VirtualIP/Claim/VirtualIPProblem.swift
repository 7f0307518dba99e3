import Posix
import Raft

/// A problem with one virtual address on the node that should hold it.
package struct VirtualIPProblem: Equatable, Sendable {
    package enum Kind: UInt8, Hashable, Sendable {
        /// This machine failed to claim the virtual address.
        case refused = 1
        /// Another machine also answers for the address (an address conflict).
        case heldElsewhere = 2
        /// Another program removed the address from this machine. It will be claimed again.
        case removedExternally = 3
        /// The operator's command fails to release the address, and it cannot be claimed before that succeeds.
        case notReleased = 4
        /// The kernel fence is lost and cannot be repaired. Any node reports this, once for all its addresses.
        case unfenced = 5
    }

    package var address: IPAddress
    package var kind: Kind
    /// The cause of the problem or, for an address conflict, the other machine's MAC address.
    package var detail: String

    package init(_ address: IPAddress, _ kind: Kind, _ detail: String) {
        self.address = address
        self.kind = kind
        self.detail = detail
    }

    /// Released guards, which outlive an upgrade in place, tell this cause from others only by these words.
    static let noCarrier: String = "has no carrier"

    package var isLackOfCarrier: Bool { kind == .refused && detail.contains(Self.noCarrier) }

    package enum Limit {
        /// The maximum number of virtual address problems in one report from the guard process to the gateway.
        package static let maxCount = 12
        package static let maxDetailBytes = 200
    }

    package static func heldElsewhere(_ address: IPAddress, by macAddress: [UInt8]) -> VirtualIPProblem {
        VirtualIPProblem(address, .heldElsewhere, macAddressText(macAddress))
    }
}

extension Sequence<VirtualIPProblem> {
    package var refused: Set<IPAddress> { Set(lazy.filter { $0.kind == .refused }.map(\.address)) }
}
