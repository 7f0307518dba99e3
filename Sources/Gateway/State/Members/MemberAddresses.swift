import Posix

/// A virtual address moves from node to node, so it can not be one by which a node itself is reached: whoever claims it cuts
/// that node off.
extension NodeConfiguration {
    /// Why `addresses` can not be virtual ones, each in one line; empty when they can.
    package func objections(toVirtual addresses: [IPAddress], members: MemberDirectory) -> [String] {
        guard movesRealAddresses else { return [] }
        return addresses.compactMap { address in
            members.members.first { [$0.raft, $0.admin].contains { Self.ip(of: $0) == address } }.map { member in
                "virtualAddresses: \(address) is the own address of \(member.name); "
                    + "use a free address"
            }
        }
    }

    /// Why `record` can not become a member while these are virtual addresses.
    package func objection(toMember record: MemberRecord, virtual addresses: [IPAddress]) -> String? {
        guard movesRealAddresses else { return nil }
        return [record.raft, record.admin].compactMap(Self.ip).first(where: addresses.contains).map { address in
            "\(address) is a virtual address; use an address that belongs to \(record.name)"
        }
    }

    private var movesRealAddresses: Bool {
        switch virtualAddress {
        case .netlink, .exec: true
        case .loopback, .none: false
        }
    }

    private static func ip(of endpoint: String) -> IPAddress? { SocketAddress(endpoint)?.ip }
}
