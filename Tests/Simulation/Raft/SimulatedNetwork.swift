import Raft

/// Tracks which directed links are cut.
struct SimulatedNetwork {
    private var cutLinks: Set<Int> = []
    private let nodeCount: Int

    init(nodeCount: Int) { self.nodeCount = nodeCount }

    func delivers(from sender: NodeID, to receiver: NodeID) -> Bool {
        !cutLinks.contains(link(sender.nodeIndex, receiver.nodeIndex))
    }

    mutating func heal() { cutLinks = [] }

    mutating func cutOneWay(from sender: Int, to receiver: Int) { cutLinks.insert(link(sender, receiver)) }

    /// Removes any cut between the two nodes, in both directions.
    mutating func restoreLink(_ first: Int, _ second: Int) {
        cutLinks.remove(link(first, second))
        cutLinks.remove(link(second, first))
    }

    /// Cuts all links between the nodes that satisfy `inside` and the rest.
    mutating func split(inside: (Int) -> Bool) {
        for first in 0..<nodeCount {
            for second in 0..<nodeCount where inside(first) != inside(second) { cutOneWay(from: first, to: second) }
        }
    }

    private func link(_ sender: Int, _ receiver: Int) -> Int { sender * nodeCount + receiver }
}
