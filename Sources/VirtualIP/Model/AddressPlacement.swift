import Raft

/// The nodes on which a virtual address with `needs` or `prefer` should be. It is advice to the leader, which safety
/// does not depend on.
package struct AddressPlacement: Equatable, Sendable {
    /// The nodes that the address may move to, because they meet its needs.
    package var ready: Set<NodeID>
    /// The nodes that the address should leave. A node that has not checked its needs yet is in neither set.
    package var failing: Set<NodeID>
    package var preferred: NodeID?
    package var needs: Set<String> = []
    package var isExclusive = false
    /// Whether gwnode serves connections on the address, which survive a move only through a node that holds it.
    package var hasListeners = false

    package init(ready: Set<NodeID>, failing: Set<NodeID> = [], preferred: NodeID? = nil) {
        self.ready = ready
        self.failing = failing
        self.preferred = preferred
    }
}

extension Sequence<AddressPlacement> {
    /// Returns the candidates for leadership that fail the needs of an address for which another one is ready. Returns
    /// none if that is true of all.
    package func worseSuccessors(among candidates: Set<NodeID>) -> Set<NodeID> {
        var worse: Set<NodeID> = []
        for placement in self where !placement.failing.isEmpty && !placement.ready.isDisjoint(with: candidates) {
            worse.formUnion(placement.failing.intersection(candidates))
        }
        return worse == candidates ? [] : worse
    }
}
