import Admin

/// A line of `gwnode status` for a virtual address, or for several that are in the same state.
struct VirtualAddressRow {
    let firstAddress: String
    let state: String
    let isBad: Bool
    private(set) var count: Int = 1

    /// Addresses share rows only if there are more than `limit`.
    static func rows(of status: StatusDocument, groupedAbove limit: Int) -> [VirtualAddressRow] {
        var rows: [VirtualAddressRow] = []
        for address in status.virtualAddresses {
            let (text, isBad) = state(of: address, status)
            if status.virtualAddresses.count > limit, let index = rows.firstIndex(where: { row in row.state == text }) {
                rows[index].count += 1
            } else {
                rows.append(VirtualAddressRow(firstAddress: address.address, state: text, isBad: isBad))
            }
        }
        return rows
    }

    static func table(_ rows: some Sequence<VirtualAddressRow>) -> TextTable {
        var table = TextTable(columns: [.left, .left])
        for row in rows {
            let others = row.count > 1 ? " and \(row.count - 1) more" : ""
            table.add([
                .init("virtual address \(row.firstAddress)\(others)"), .init(row.state, row.isBad ? .bad : .plain),
            ])
        }
        return table
    }

    private static func state(of address: StatusDocument.VirtualAddress, _ status: StatusDocument)
        -> (text: String, isBad: Bool)
    {
        guard let holder = address.holder else { return ("not held by any node", true) }
        if let holders = address.holders { return (anycastHolders(holders, status), false) }
        let isAlone = status.loneHolders.contains { $0.id == holder }
        var parts = ["held by \(ClusterStatusFormatter.name(of: holder, status))\(isAlone ? " alone" : "")"]
        if let preferred = address.prefer { parts.append("prefers \(preferred)") }
        if let needs = address.needs {
            let ready = (address.readyNodes ?? []).map { ClusterStatusFormatter.name(of: $0, status) }
            let nodes = ready.isEmpty ? "no node" : ready.joined(separator: ", ")
            parts.append("needs \(needs.joined(separator: ", ")) (up on \(nodes))")
        }
        return (parts.joined(separator: ", "), address.unmetNeeds != nil)
    }

    private static func anycastHolders(_ holders: [UInt64], _ status: StatusDocument) -> String {
        let (holding, others) = (
            status.nodes.filter { holders.contains($0.id) },
            status.nodes.filter { !holders.contains($0.id) && $0.canHoldAddresses != false }
        )
        if others.isEmpty, holding.count > 1 { return "anycast, held by all \(holding.count) nodes" }
        let isException = !others.isEmpty && others.count < holding.count
        let names = (isException ? others : holding).map(\.name).joined(separator: ", ")
        return "anycast, held by \(isException ? "all but " : "")\(names)"
    }
}
