/// The reason why this node refuses the connections of a peer.
enum InboundRefusal: Equatable {
    /// The peer runs a version before 0.4.0.
    case outdated
    case rolledBack
    case hello(problem: String)

    /// Peers search this text for `PeerTransport.rollbackVerdict` and `JoinGracePeriod.phrase`, so no other reason may
    /// contain those.
    func reason(for peer: NodeID) -> String {
        switch self {
        case .outdated:
            "node \(peer) runs a version before 0.4.0; upgrade it to 0.4.0 first, or stop all nodes and start them "
                + "with the new version"
        case .rolledBack:
            "\(PeerTransport.rollbackVerdict(peer)), so it lost votes and entries; `gwnode status` on an intact node "
                + "says how to replace it"
        case .hello(let problem): problem
        }
    }
}
