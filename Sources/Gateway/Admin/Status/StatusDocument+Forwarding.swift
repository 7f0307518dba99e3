import Posix
import Raft
import State
import VirtualIPModel

extension StatusDocument {
    /// A node's `ForwardingStatus`.
    package struct Forwarding: Codable, Equatable, Sendable {
        /// Why the node takes no part in forwarding. Absent if it does.
        package var obstacle: String?
        /// The number of connections that the node still serves for addresses that it no longer holds.
        package var ownedConnections: Int
        /// The time until the node ends the last of these connections. Absent if there is none.
        package var endsInSeconds: Int?
        /// The IDs of the nodes whose forwarded frames do not arrive at this node.
        package var blockedPeers: [UInt64]
        /// Why the connections could not stay on the node in its last planned move. Absent if they could.
        package var lastFallback: String?

        package init(_ status: ForwardingStatus, at now: Instant) {
            (obstacle, lastFallback) = (status.obstacle, status.lastFallback)
            ownedConnections = status.ownedConnections
            endsInSeconds =
                status.ownedConnections > 0 ? status.endsAt.map { Int(($0 - now).seconds.rounded(.up)) } : nil
            blockedPeers = status.blockedPeers.map(\.number)
        }
    }

    package struct Drain: Codable, Equatable, Sendable {
        /// Whether the node waits for its last connection instead of ending the rest after `moveTimeout`.
        package var wait: Bool
        /// Whether the node does not lead, holds no virtual address, and serves no connection of one.
        package var complete: Bool
        /// Whether the drain is complete, and the other nodes can serve clients without this one.
        package var safeToSwitchOff: Bool

        package init(wait: Bool, complete: Bool, safeToSwitchOff: Bool) {
            self.wait = wait
            self.complete = complete
            self.safeToSwitchOff = safeToSwitchOff
        }
    }

    package func leadsOrHoldsAddress(_ id: UInt64) -> Bool {
        leader == id || virtualAddresses.contains { $0.allHolders.contains(id) || $0.remainsOn == id }
    }
}

extension ClusterStatusInputs {
    func addUnclaimedAddresses(to document: inout StatusDocument) {
        for (index, address) in document.virtualAddresses.enumerated() where address.holder == nil {
            for (id, report) in aliveVitals
            where IPAddress(address.address).map(report.stayingUntilClaimed.contains) == true {
                document.virtualAddresses[index].remainsOn = id.number
            }
        }
    }

    /// Adds what each live node reports about forwarding, and how far its drain has come.
    func addForwarding(to document: inout StatusDocument) {
        for (id, report) in aliveVitals {
            guard let index = document.nodes.firstIndex(where: { $0.id == id.number }) else { continue }
            document.nodes[index].forwarding = report.forwarding.map { StatusDocument.Forwarding($0, at: now) }
            guard document.nodes[index].drained else { continue }
            // Until a node's first vitals arrive, its feature level is unknown, and so is whether it forwards.
            let hasNoConnections =
                report.forwarding == nil
                ? document.nodes[index].featureLevel != nil : report.hasHandedOver && !report.ownsForwardedConnections
            let isComplete = hasNoConnections && !document.leadsOrHoldsAddress(id.number)
            document.nodes[index].drain = StatusDocument.Drain(
                wait: state.drainedWithoutTimeout.contains(id), complete: isComplete,
                safeToSwitchOff: isComplete && !ClusterAvailability(document).switchingOff(id.number).servers.isEmpty)
        }
    }
}

extension StatusDocument.Node {
    package var ownedConnectionsText: String? {
        guard let forwarding, forwarding.ownedConnections > 0 else { return nil }
        let limit = forwarding.endsInSeconds.map { ", for at most \($0 < 120 ? "\($0) s" : "\(($0 + 59) / 60) min")" }
        return "\(name) still serves \(counted(forwarding.ownedConnections, "connection"))\(limit ?? "")"
    }
}
