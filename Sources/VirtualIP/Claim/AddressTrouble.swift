import Posix
import Raft

/// What is wrong with one virtual address at the node that is to hold it.
package struct AddressTrouble: Equatable, Sendable {
    package enum Kind: UInt8, Hashable, Sendable {
        /// This machine can not hold it.
        case refused = 1
        /// Another machine answers for it, too.
        case heldElsewhere = 2
        /// Something took it off this machine; it comes back.
        case takenAway = 3
    }

    package var address: IPAddress
    package var kind: Kind
    /// Why, or the other machine's hardware address.
    package var detail: String

    package init(_ address: IPAddress, _ kind: Kind, _ detail: String) {
        self.address = address
        self.kind = kind
        self.detail = detail
    }

    package enum Limit {
        /// Of those that a guard tells.
        package static let count = 12
        package static let detailBytes = 200
    }

    static func heldElsewhere(_ address: IPAddress, by hardware: [UInt8]) -> AddressTrouble {
        let digits = hardware.map { String($0, radix: 16, digits: 2) }
        return AddressTrouble(address, .heldElsewhere, digits.joined(separator: ":"))
    }
}

extension Sequence<AddressTrouble> {
    /// What this machine can not hold.
    package var refused: Set<IPAddress> { Set(lazy.filter { $0.kind == .refused }.map(\.address)) }
}
