import Admin
import Configuration
import HTTP
import Model
import Node
import Ports
import Posix
import Raft
import State
import VirtualIP

/// Node 1 of three, with a data directory of its own. Tests apply commands to its state in place of Raft.
final class TestNode {
    static let ids = [1, 2, 3].map { NodeID($0) }

    let directory: String
    /// The address of the listener `web`.
    let address = freeAddress()
    var configuration: NodeConfiguration
    let dataPlane = DataPlaneState(roundRobinOffset: 0, workers: 1)
    let shared = SharedClusterStateView {}
    var state = ClusterState()
    var raft: RaftCoreStatus
    /// The reports of the connected peers.
    var peers: [NodeID: NodeVitals] = [:]

    init() throws {
        directory = try TemporaryDirectory.make("gwnode-node-tests")
        let members = Self.ids.map { id in
            NodeConfiguration.Peer(
                id: id, name: "gw\(id)", raft: HostPort(host: "127.0.0.\(id)", port: 1),
                admin: .tcp(HostPort(host: "127.0.0.\(id)", port: 2)))
        }
        configuration = NodeConfiguration(
            cluster: "demo", node: .init(id: Self.ids[0], name: "gw1"), dataDirectory: directory,
            listen: ["web": address], admin: members[0].admin, peers: members)
        let recovered = RecoveredRaftState(initialMembership: Membership(voters: Self.ids))
        raft = Raft(RaftSettings(id: Self.ids[0], seed: 1), recovered: recovered, at: .zero).status
        (raft.leader, raft.hasQuorum) = (Self.ids[1], true)
    }

    deinit { TemporaryDirectory.remove(directory) }

    var view: ClusterStateView { ClusterStateView(state, raft, peers: lastReports) }

    var lastReports: [NodeID: ClusterStatusInputs.LastReport] {
        peers.mapValues { vitals in
            let report = NodeReport(
                pid: vitals.pid, version: gwnodeVersion, role: .follower, term: raft.term,
                commitIndex: raft.commit,
                appliedIndex: raft.applied, heldAddresses: [], fence: .lease, engine: .epoll, noticeKey: .random(),
                activeRequests: [:])
            return ClusterStatusInputs.LastReport(report: report, at: .zero, vitals: vitals)
        }
    }

    var problems: [String] { dataPlane.vitals.current.problems.all.map(\.subject) }

    /// Applies the commands, and publishes one view with all of them.
    func apply(_ commands: ClusterStateCommand...) throws {
        for command in commands {
            if case .refused(let refusal) = state.apply(command) { throw refusal }
            raft.applied = raft.applied.next
        }
        shared.publish(view, stateHasChanged: true)
    }

    func write(_ text: String, to name: String) throws {
        try replaceFile("\(directory)/\(name)", with: Array(text.utf8))
    }
}

extension GatewayConfiguration {
    init(source: String) throws { self = try Self.load(Array(source.utf8), file: "gateway.json5", as: .new).value }

    /// A gateway file with the listener `web` and one route that needs no backend.
    static func source(port: UInt16 = 8080, extra: String = "") -> String {
        """
        { listeners: [{ name: "web", port: \(port) }], routes: [{ path: "/", respond: { status: 200 } }], \(extra) }
        """
    }
}

extension ClusterStateCommand {
    static func configure(_ source: String) throws -> Self {
        configure(source, as: try GatewayConfiguration(source: source))
    }

    /// Stores a text that this version need not be able to read, as a newer version could.
    static func configure(_ source: String, as configuration: GatewayConfiguration) -> Self {
        .applyConfiguration(
            ConfigurationChange(
                source: source, configuration: configuration, expectedRevision: nil, author: "eva", at: .now()))
    }

    static func member(_ request: MemberChangeCommand.Request) -> Self {
        .changeMember(MemberChangeCommand(request, author: "eva", at: .now()))
    }
}

extension SocketAddress {
    var acceptsConnections: Bool {
        guard let socket = try? Socket.startConnecting(to: self) else { return false }
        Poll.wait(for: socket.raw, .write)
        return Socket.pendingError(socket.raw) == 0
    }
}
