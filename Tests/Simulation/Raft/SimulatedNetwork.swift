import Raft

/// Tracks which directed links are cut, and when the connections of a restarted node come up.
struct SimulatedNetwork {
    private var cutLinks: Set<Int> = []
    private var connectedAt: [UInt64]
    private let nodeCount: Int

    init(nodeCount: Int) {
        self.nodeCount = nodeCount
        connectedAt = Array(repeating: 0, count: nodeCount * nodeCount)
    }

    func delivers(from sender: NodeID, to receiver: NodeID, at time: UInt64) -> Bool {
        let link = link(sender.nodeIndex, receiver.nodeIndex)
        return time >= connectedAt[link] && !cutLinks.contains(link)
    }

    /// Keeps the two nodes disconnected until `time`.
    mutating func reconnect(_ first: Int, _ second: Int, at time: UInt64) {
        connectedAt[link(first, second)] = time
        connectedAt[link(second, first)] = time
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
