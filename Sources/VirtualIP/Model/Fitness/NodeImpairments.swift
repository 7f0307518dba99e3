import Posix

/// All conditions of one node.
package struct NodeImpairments: Equatable, Sendable, CustomStringConvertible {
    /// Orders nodes by how well they serve. The smaller one is the fitter node.
    package struct Severity: Comparable, Sendable {
        fileprivate var countsByRank: [UInt8: Int] = [:]

        package static func < (left: Self, right: Self) -> Bool {
            for rank in Set(left.countsByRank.keys).union(right.countsByRank.keys).sorted() {
                let difference: Int = left.countsByRank[rank, default: 0] - right.countsByRank[rank, default: 0]
                if difference != 0 { return difference < 0 }
            }
            return false
        }
    }

    package static let maxCount: Int = 64

    /// The most severe comes first.
    package private(set) var all: [NodeImpairment] = []

    package init(_ impairments: [NodeImpairment] = []) { for impairment in impairments { set(impairment) } }

    /// Replaces the impairment of the same condition. A count of 0 removes it.
    package mutating func set(_ impairment: NodeImpairment) {
        all.removeAll { $0.name == impairment.name }
        guard impairment.count > 0 else { return }
        all.append(impairment)
        all = all.sorted { left, right in (left.rule.rank ?? .max, left.name) < (right.rule.rank ?? .max, right.name) }
    }

    package subscript(condition: NodeCondition) -> NodeImpairment? { all.first { $0.name == condition.rawValue } }

    package func contains(_ condition: NodeCondition) -> Bool { self[condition] != nil }

    package func filter(_ isIncluded: (NodeImpairment) -> Bool) -> NodeImpairments {
        NodeImpairments(all.filter(isIncluded))
    }

    package func first(preventing effect: ConditionRule.Prevents) -> NodeImpairment? {
        all.first { $0.rule.prevents == effect }
    }

    /// Leaves out what the node only remembers, since that must not prevent the attempt that would clear it.
    package var measured: NodeImpairments { filter { $0.rule.clears == .whenRepaired } }

    package var causeOutage: Bool { all.contains(where: \.rule.prevents.isOutage) }
    package var affectVotes: Bool { all.contains(where: \.rule.prevents.affectsVotes) }

    /// Returns whether moving the clients of a node with `current` here would help. While that node serves most sites, it
    /// does not if other sites would fail instead.
    package func isImprovement(over current: NodeImpairments) -> Bool {
        guard severity < current.severity else { return false }
        if current.all.contains(where: \.rule.affectsMostSites) { return true }
        return measured.all.filter { $0.rule.rank != nil && $0.rule.prevents.affectsClients }.allSatisfy { own in
            current.all.contains { other in
                other.name == own.name
                    && (other.count > own.count || other.count == own.count && other.subject == own.subject)
            }
        }
    }

    package var severity: Severity {
        var severity: Severity = Severity()
        for impairment in all {
            if let rank = impairment.rule.rank { severity.countsByRank[rank, default: 0] += Int(impairment.count) }
        }
        return severity
    }

    package var description: String { all.map { "it \($0.summary)" }.joined(separator: ", ") }
}
