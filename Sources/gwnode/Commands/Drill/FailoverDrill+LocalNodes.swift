import Admin
import HTTP
import Posix
import State
import VirtualIP

extension FailoverDrill {
    /// Returns the nodes between which a drill on one of the nodes moves the addresses. Requests to or from a holder's own
    /// machine do not cross its interface, where a move holds them back, so they fail although no other client's do.
    ///
    /// - Returns: Nil if no node is on this machine, and no nodes if fewer than two others can lead.
    static func remoteTargets(_ status: StatusDocument) -> [UInt64]? {
        let candidates = status.nodes.filter { $0.member == .voter && !$0.drained && status.isEligible($0) }
        let remote = candidates.filter { !isOnThisMachine($0) }.map(\.id)
        if remote.count == candidates.count { return nil }
        return remote.count < 2 ? [] : remote
    }

    static func isOnThisMachine(_ node: StatusDocument.Node) -> Bool { !localAddresses(of: node).isEmpty }

    /// Returns the node's addresses that this machine has, except loopback ones.
    static func localAddresses(of node: StatusDocument.Node) -> [IPAddress] {
        guard var netlink = try? NetlinkSocket(), let own = try? netlink.addresses().hostAddresses else { return [] }
        let addresses = (try? HostPort(parsing: node.raft)?.resolved()) ?? []
        return addresses.map(\.ip).filter { !$0.isLoopback && own.contains($0) }
    }
}
