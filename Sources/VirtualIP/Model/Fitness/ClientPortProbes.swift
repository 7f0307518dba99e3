import Posix
import Raft

/// One node's part in probing the client ports. A standby has no virtual address, so its own address in the same network
/// stands in for it.
package struct ClientPortProbes: Equatable, Sendable {
    package static let maxTargets: Int = 32
    package static let maxResults: Int = 256
    /// After this many rounds, a node that started with a blocked port counts as unfit.
    package static let startupRounds: UInt8 = 8

    package enum Verdict: String, Sendable {
        case open, blocked, unknown
    }

    /// A port on which a node asks to be probed.
    package struct Target: Equatable, Sendable {
        /// The port on the first virtual address of its network, by which all nodes know it.
        package var service: SocketAddress
        /// Nil if the node has no address in that network, so that its Raft address is probed.
        package var ownAddress: IPAddress?
        /// If nothing listens on the node's own address, a refusal shows that the SYN has passed the firewall.
        package var isListening: Bool

        package init(service: SocketAddress, ownAddress: IPAddress?, isListening: Bool) {
            (self.service, self.ownAddress, self.isListening) = (service, ownAddress, isListening)
        }
    }

    package struct Result: Equatable, Sendable {
        package var node: NodeID
        package var service: SocketAddress
        package var streak: ProbeStreak

        package init(node: NodeID, service: SocketAddress, streak: ProbeStreak) {
            (self.node, self.service, self.streak) = (node, service, streak)
        }
    }

    package var targets: [Target] = []
    package var coversAllListeners: Bool = false
    /// The number of rounds since the node started, up to `startupRounds`.
    package var rounds: UInt8 = Self.startupRounds
    /// The outcomes of this node's probes of the others.
    package var results: [Result] = []

    package init() {}

    package var isStarting: Bool { rounds < Self.startupRounds }
}

extension [ClientPortProbes.Result] {
    /// A firewall may admit only clients, so a port counts as blocked only if probes reach it on another node.
    package func verdict(on service: SocketAddress, of node: NodeID) -> ClientPortProbes.Verdict {
        let relevant: Self = filter { $0.service == service }
        let streaks: [ProbeStreak] = relevant.filter { $0.node == node }.map(\.streak)
        if streaks.contains(where: \.hasPassed) { return .open }
        let isOpenElsewhere: Bool = relevant.contains(where: \.streak.passesSteadily)
        return isOpenElsewhere && streaks.contains(where: \.failsSteadily) ? .blocked : .unknown
    }

    /// Returns whether the latest probes point to a blocked port, however briefly.
    package func isReachedOnlyElsewhere(_ service: SocketAddress, than node: NodeID) -> Bool {
        let reached: [NodeID] = filter { $0.service == service && $0.streak.hasPassed }.map(\.node)
        return !reached.isEmpty && !reached.contains(node)
    }
}

extension ClientPortProbes: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        targets = try reader.readList("probe targets", limit: Self.maxTargets) { reader throws(BinaryDecodingError) in
            Target(
                service: try reader.read(), ownAddress: try reader.readOptional("own address"),
                isListening: try reader.readBool("is listening"))
        }
        coversAllListeners = try reader.readBool("covers all listeners")
        rounds = try reader.read()
        results = try reader.readList("probe results", limit: Self.maxResults) { reader throws(BinaryDecodingError) in
            Result(node: try reader.readNodeID(), service: try reader.read(), streak: try reader.read())
        }
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(list: targets) { writer, target in
            writer.write(target.service)
            writer.write(optional: target.ownAddress)
            writer.write(target.isListening)
        }
        writer.write(coversAllListeners)
        writer.write(rounds)
        writer.write(list: results) { writer, result in
            writer.write(result.node.number)
            writer.write(result.service)
            writer.write(result.streak)
        }
    }
}
