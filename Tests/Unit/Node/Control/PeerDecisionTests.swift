import Admin
import Control
import Model
import Node
import Posix
import Proxy
import Raft
import State
import TLS
import Testing
import VirtualIPModel

private let (gw1, gw2, gw3) = (NodeID(1), NodeID(2), NodeID(3))

@Suite struct VirtualIPMemberConflictFilterTests {
    @Test func withholdsTheAddressesOfMembersAsTheyChange() throws {
        let node = try TestNode()
        node.configuration.virtualAddress = .netlink(interface: "lo")
        try node.apply()
        var served: [[String]] = []
        let filter = VirtualIPMemberConflictFilter(
            node: node.configuration, view: node.shared, vitals: node.dataPlane.vitals
        ) { addresses, _ in served.append(addresses.map(\.description)) }
        filter.configure(["127.0.0.2", "127.0.0.4", "127.0.0.100"].compactMap { IPAddress($0) }, ports: [80])
        filter.update()
        #expect(served == [["127.0.0.4", "127.0.0.100"]])
        #expect(node.problems == ["address of a node 127.0.0.2"])

        let record = MemberRecord(
            id: NodeID(4), name: "gw4", raft: "127.0.0.4:1", admin: "127.0.0.4:2", version: gwnodeVersion)
        try node.apply(.member(.add(record, votes: true)))
        filter.update()
        #expect(served.dropFirst() == [["127.0.0.100"]])
    }
}

@Suite struct CachePeerTrackerTests {
    private let node: TestNode
    private let tracker = CachePeerTracker(of: gw1) { [gw2: SocketAddress(ip: IPAddress(v4: 0x7f00_0002), port: 1)] }

    init() throws {
        node = try TestNode()
        node.peers = [gw2: NodeVitals(pid: 2), gw3: NodeVitals(pid: 3)]
    }

    @Test func peerNeedsASecretAndAnAddress() {
        node.peers[gw3]?.cacheSecret = .random()
        #expect(tracker.nodes(in: node.view).members.isEmpty)
        node.peers[gw2]?.cacheSecret = .random()
        #expect(tracker.nodes(in: node.view).members.map(\.id) == [2])
    }

    @Test func clientContextLastsAsLongAsThePeersSecret() {
        node.peers[gw2]?.cacheSecret = .random()
        let first = tracker.nodes(in: node.view)
        #expect(tracker.nodes(in: node.view) == first)
        node.peers[gw2]?.cacheSecret = .random()
        #expect(tracker.nodes(in: node.view) != first)
    }
}
