import Model
import Posix

/// Checks that no virtual address is also a node's own address. A virtual address moves between nodes, so claiming it
/// would cut that node off.
extension NodeConfiguration {
    /// Returns one error message for each of `addresses` that is a member's own address.
    package func conflicts(withVirtual addresses: [IPAddress], members: MemberDirectory) -> [String] {
        guard movesRealAddresses else { return [] }
        return addresses.compactMap { address in
            members.members.first { [$0.raft, $0.admin].contains { Self.ip(of: $0) == address } }.map { member in
                "virtualAddresses: \(address) is the own address of \(member.name); "
                    + "use a free address"
            }
        }
    }

    /// Returns an error message if the new member `record` uses one of the virtual `addresses`, and nil otherwise.
    package func conflict(withMember record: MemberRecord, virtual addresses: [IPAddress]) -> String? {
        guard movesRealAddresses else { return nil }
        return [record.raft, record.admin].compactMap(Self.ip).first(where: addresses.contains).map { address in
            "\(address) is a virtual address; use an address that belongs to \(record.name)"
        }
    }

    private var movesRealAddresses: Bool {
        switch virtualAddress {
        case .netlink, .routed, .exec: true
        case .loopback, .none: false
        }
    }

    private static func ip(of endpoint: String) -> IPAddress? { SocketAddress(endpoint)?.ip }
}
