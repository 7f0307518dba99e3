import Glibc
import Model
import Node
import Posix
import Raft
import State
import Testing

@Suite struct OfflineDataDirectoryTests {
    private let node: TestNode
    private let data: OfflineDataDirectory

    init() throws {
        node = try TestNode()
        data = OfflineDataDirectory(node.configuration)
        try node.apply(.configure(GatewayConfiguration.source()))
    }

    private func restore(state bytes: [UInt8]? = nil, voters: [NodeID] = TestNode.ids) throws {
        var state = ReplicatedState()
        state.cluster = node.state
        let snapshot = RaftSnapshot(
            index: LogIndex(5), term: Term(2), membership: Membership(voters: voters),
            state: bytes ?? state.encoded())
        try data.restore(snapshot, cluster: .random()) { _ in }
    }

    /// Returns the plan for the directory as it is, without carrying it out.
    private func plan() throws(CommandError) -> ForcedClusterPlan? {
        var plan: ForcedClusterPlan?
        try data.forceNewCluster { recovered throws(CommandError) in
            plan = try ForcedClusterPlan(recovered, for: NodeID(1), in: node.directory)
            return nil
        }
        return plan
    }

    private func refusal() -> String? { #expect(throws: CommandError.self) { try plan() }?.lines.first }

    @Test func restoresOnlyIntoAnEmptyDirectory() throws {
        try data.requireEmptyDirectory()
        try restore()
        #expect(OfflineDataDirectory.hasNodeData(node.directory) && !OfflineDataDirectory.hasRun(node.directory))
        #expect(throws: CommandError.self) { try data.requireEmptyDirectory() }
        #expect(throws: CommandError.self) { try restore() }
    }

    @Test func anUnreadableDirectoryIsNotTakenForAnEmptyOne() throws {
        let directory = "\(node.directory)/data"
        #expect(OfflineDataDirectory.accessError(directory) == nil && !OfflineDataDirectory.hasNodeData(directory))
        // Unlike a missing permission, a loop of links also stops root.
        try #require(symlink(directory, directory) == 0)
        #expect(OfflineDataDirectory.accessError(directory)?.code == ELOOP)
        #expect(OfflineDataDirectory.hasNodeData(directory))
    }

    @Test func planRemovesAllOtherMembers() throws {
        try restore()
        let plan = try #require(try plan())
        #expect(plan.removedNodes == "node 2, node 3" && plan.stateSummary == "configuration 1 and 0 keys")
    }

    @Test func nodeWithoutStateCannotStartACluster() {
        #expect(refusal()?.contains("has no cluster state yet") == true)
    }

    @Test func leavingNodeCanStartACluster() throws {
        try node.apply(.member(.remove(NodeID(1))))
        try restore()
        let first = try #require(try plan())
        #expect(first.amendedState != nil)
        try data.forceNewCluster { _ in .init(first, cluster: .random()) }
        let second = try #require(try plan())
        #expect(second.amendedState == nil && second.removedNodes == "no other node")
        #expect(second.stateSummary == first.stateSummary)
    }

    @Test func leavingFounderCanStartAClusterWhoseLogHasNoMembership() throws {
        let removal = ClusterStateCommand.member(.remove(NodeID(1))).encoded()
        var recovered = NodeStorage<PosixFileSystem>.Recovered()
        let id = ProposalID(node: NodeID(2), boot: 1, sequence: 1)
        recovered.entries = [LogEntry(term: Term(1), index: LogIndex(1), payload: .command(id, removal))]
        #expect(try ForcedClusterPlan(recovered, for: NodeID(1), in: node.directory).amendedState != nil)
    }

    @Test func removedNodeCannotStartACluster() throws {
        try node.apply(.member(.remove(NodeID(1))))
        try restore(voters: [NodeID(2), NodeID(3)])
        #expect(refusal()?.contains("was removed from its cluster") == true)
        #expect(refusal()?.contains("gwnode snapshot save --stale") == true, "it may be the only node that is left")
    }

    @Test func unreadableStateCannotStartACluster() throws {
        try restore(state: [0xff])
        #expect(refusal()?.contains("cannot read the state") == true)
    }

    @Test func upgradeForcesANewClusterOnlyOnARecentRequest() throws {
        try restore()
        let peers = TestNode.ids.map {
            #"{ id: \#($0), name: "gw\#($0)", raft: "127.0.0.\#($0):1", admin: "127.0.0.\#($0):2" }"#
        }
        try node.write(
            #"{ cluster: "demo", node: { id: 1, name: "gw1" }, dataDirectory: "\#(node.directory)", peers: [\#(peers.joined(separator: ","))] }"#,
            to: "node.json5")
        let (request, path) = (ForceNewClusterRequest(dataDirectory: node.directory), "\(node.directory)/node.json5")
        try node.write("1000", to: "force-new-cluster")
        try request.carryOutIfPending(configPath: path)
        #expect(try plan()?.removedNodes == "node 2, node 3")
        try request.write()
        try request.carryOutIfPending(configPath: path)
        #expect(try plan()?.removedNodes == "no other node" && !request.exists)
    }
}
