import Posix
import Raft

/// Decides which encryption key the cluster uses, from the replicated state and the keys that the nodes report.
///
/// A key is used only once a majority of the voters has it, so that it survives any failure that the cluster survives.
package struct EncryptionKeyPlan: Sendable {
    /// The IDs of the keys that one node has.
    package struct NodeKeys: Equatable, Sendable {
        /// The key in the node's main key file.
        package var main: UInt64?
        package var others: Set<UInt64>

        package init(main: UInt64?, others: Set<UInt64> = []) {
            self.main = main
            self.others = others
        }

        package func contains(_ id: UInt64) -> Bool { main == id || others.contains(id) }
    }

    private let nodes: [NodeID: NodeKeys]
    private let voters: [NodeID]
    private let recorded: (current: UInt64?, next: UInt64?)
    /// The cluster's key, unless there is none yet or no reachable node has it.
    package private(set) var current: UInt64?
    /// The key that is to become the cluster's key.
    package private(set) var candidate: UInt64?
    /// Whether the cluster has a key, but no reachable node has it.
    package private(set) var isCurrentMissing = false

    /// - Parameter nodes: This node, and the connected members that have reported their keys.
    package init(_ state: ClusterState, nodes: [NodeID: NodeKeys], voters: [NodeID], leader: NodeID?) {
        (self.nodes, self.voters) = (nodes, voters)
        recorded = (state.secrets.keyID, state.secrets.nextKeyID)
        if let id = state.encryptionKeyID {
            isCurrentMissing = holders(of: id).isEmpty
            current = isCurrentMissing ? nil : id
        }
        let mainKeys = nodes.sorted { $0.key < $1.key }.compactMap(\.value.main)
        if let next = recorded.next, state.encryptionKeyID == nil || !holders(of: next).isEmpty {
            candidate = next
        } else if isCurrentMissing {
            // Another key in a main file is the replacement that an operator or a restore has put there. A minority's
            // key counts only if no absent voter could still have the old one.
            candidate = mainKeys.first(where: isOnMajority) ?? (hasHeardAllVoters ? mainKeys.first : nil)
        } else if current == nil, let leader, let keys = nodes[leader] {
            candidate = keys.main ?? mainKeys.first
        }
    }

    package var hasHeardAllVoters: Bool { voters.allSatisfy { nodes[$0] != nil } }

    /// The key that belongs in each node's main key file.
    package var mainKey: UInt64? { current ?? candidate }

    /// Whether the leader has to generate the cluster's first key.
    package var needsFirstKey: Bool { mainKey == nil && !isCurrentMissing }

    /// The key with which the leader may seal the private keys of ACME certificates.
    package var sealingKey: UInt64? {
        guard let id = mainKey, isOnMajority(id), id == recorded.current else { return nil }
        return id
    }

    /// The change that the leader has to propose next.
    package var change: SecretChange.Change? {
        if recorded.current == nil, let current, isOnMajority(current) { return .activateKey(current) }
        // While the old key works, a replacement also waits for every running node, so that none stops serving.
        guard let candidate, isOnMajority(candidate), current == nil || holders(of: candidate).count == nodes.count
        else { return nil }
        return recorded.current == nil || candidate == recorded.next
            ? .activateKey(candidate) : .introduceKey(candidate)
    }

    package func holders(of id: UInt64) -> [NodeID] { nodes.filter { $0.value.contains(id) }.keys.sorted() }

    private func isOnMajority(_ id: UInt64) -> Bool {
        voters.count { nodes[$0]?.contains(id) == true } > voters.count / 2
    }
}
