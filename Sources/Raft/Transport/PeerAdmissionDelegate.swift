import Posix

/// Knows this node's data, and judges that of its peers. The transport only carries the introductions and refusals.
package protocol PeerAdmissionDelegate: AnyObject {
    /// Returns the first message of a new control lane.
    func introduction(starts: NodeStartHistory) -> NodeStartHistoryMessage
    /// Returns the start of the peer's process that was admitted last.
    func knownStart(of peer: NodeID) -> NodeStartHistory.Start?
    /// Returns false if the peer's data directory was rolled back.
    func admits(_ peer: NodeID, incarnation: UInt64, _ introduction: NodeStartHistoryMessage, at now: Instant) -> Bool
}
