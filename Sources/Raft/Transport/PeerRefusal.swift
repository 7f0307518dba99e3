/// Why two nodes do not connect.
///
/// The frame of a refusal has only text, in which the other node recognizes two causes by their phrases. Version 0.4.0
/// does so too, so the phrases must stay, and no other text may contain them.
package struct PeerRefusal: Equatable, Sendable, CustomStringConvertible {
    package enum Cause: Sendable {
        /// The peer runs a version before 0.4.0. Only the refusing node knows this cause.
        case outdated
        case rolledBack
        /// The log has yet to tell the refusing node that the other one has joined.
        case unknownJoiner
        case other
    }

    private static let joinerPhrase: String = "has not learned that"

    private static func rollbackPhrase(_ node: NodeID) -> String {
        "the data directory of node \(node) was rolled back to an older copy"
    }

    package let cause: Cause
    package let text: String
    private var isFromPeer: Bool = false

    package init(_ text: String) { self.init(.other, text) }

    private init(_ cause: Cause, _ text: String) {
        self.cause = cause
        self.text = text
    }

    /// Decodes the text with which a peer has refused the node `local`.
    package init(received text: String, by local: NodeID) {
        let isRolledBack: Bool = text.contains(Self.rollbackPhrase(local))
        self.init(isRolledBack ? .rolledBack : text.contains(Self.joinerPhrase) ? .unknownJoiner : .other, text)
        isFromPeer = true
    }

    package static func outdated(_ peer: NodeID) -> PeerRefusal {
        PeerRefusal(
            .outdated,
            "node \(peer) runs a version before 0.4.0; upgrade it to 0.4.0 first, or stop all nodes and start them "
                + "with the new version")
    }

    package static func rolledBack(_ peer: NodeID) -> PeerRefusal {
        PeerRefusal(
            .rolledBack,
            "\(rollbackPhrase(peer)), so it lost votes and entries; `gwnode status` on an intact node says how to "
                + "replace it")
    }

    package static func unknownJoiner(_ peer: NodeID, on local: NodeID) -> PeerRefusal {
        PeerRefusal(
            .unknownJoiner,
            "node \(local) \(joinerPhrase) node \(peer) has joined; if this lasts, start or upgrade a member that both "
                + "know, or replace node \(local)")
    }

    package var description: String { isFromPeer ? "it refuses this node: \(text)" : "this node refuses it: \(text)" }
}
