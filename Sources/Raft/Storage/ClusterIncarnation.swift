/// Identifies a lifetime of a cluster after the original one. Restoring from a snapshot, or forcing a new cluster from
/// one node, starts a new incarnation. Nodes of different incarnations never exchange Raft messages, so a node that
/// returns with old data can neither join nor outvote the others.
package struct ClusterIncarnation: Equatable, Sendable, CustomStringConvertible {
    /// The ID of a cluster's lifetime (its incarnation) since a restore or a forced new start. It is never 0.
    package let number: UInt64

    package init(number: UInt64) { self.number = max(number, 1) }

    package static func random() -> ClusterIncarnation {
        ClusterIncarnation(number: .random(in: 1...UInt64.max))
    }

    /// Derives the incarnation ID of a restored cluster. Nodes get the same ID, and can therefore communicate, only if
    /// they were restored with the same token, state and members.
    package init(token: String, stateChecksum: UInt32, members: [NodeID]) {
        let text = "\(token)\n\(stateChecksum)\n\(members.sorted())"
        // Hash the text with FNV-1a.
        self.init(number: text.utf8.reduce(0xcbf2_9ce4_8422_2325) { ($0 ^ UInt64($1)) &* 0x0000_0100_0000_01b3 })
    }

    /// Parses the hexadecimal form that `description` produces.
    package init?(_ text: some StringProtocol) {
        guard let number = UInt64(text, radix: 16), number > 0, String(number, radix: 16) == text else { return nil }
        self.number = number
    }

    package var description: String { String(number, radix: 16) }
}
