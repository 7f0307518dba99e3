import VirtualIPModel

extension StatusDocument {
    /// Whether a node could serve all clients of some virtual addresses now.
    package struct Readiness: Codable, Equatable, Sendable {
        package var node: UInt64
        /// Absent if the same holds for all addresses.
        package var addresses: [String]?
        package var ready: Bool
        package var reasons: [String]
    }

    /// Returns one entry for each group of addresses for which the node has the same conditions.
    func readinessEntries(of node: Node) -> [Readiness] {
        guard node.alive, !isWitness(node) else {
            return [Readiness(node: node.id, ready: false, reasons: [node.alive ? "is a witness" : "is unreachable"])]
        }
        var entries: [Readiness] = []
        for address in virtualAddresses {
            let entry: Readiness = Readiness(of: node, for: address)
            if let index = entries.firstIndex(where: { $0.reasons == entry.reasons }) {
                entries[index].addresses?.append(address.address)
            } else {
                entries.append(entry)
            }
        }
        if entries.count == 1 { entries[0].addresses = nil }
        return entries.isEmpty ? [Readiness(of: node, for: nil)] : entries
    }
}

extension StatusDocument.Readiness {
    fileprivate init(of node: StatusDocument.Node, for address: StatusDocument.VirtualAddress?) {
        let conditions: [StatusDocument.NodeCondition] = (node.conditions ?? []).filter { condition in
            address.flatMap { condition.addresses?.contains($0.address) } ?? true
        }
        let failsNeeds: Bool = address?.readyNodes?.contains(node.id) == false
        self.node = node.id
        addresses = address.map { [$0.address] }
        ready =
            !failsNeeds
            && !conditions.contains { ConditionRule.Prevents(rawValue: $0.prevents)?.affectsClients == true }
        reasons = conditions.map(\.summary) + (failsNeeds ? ["does not meet the address's needs"] : [])
    }
}
