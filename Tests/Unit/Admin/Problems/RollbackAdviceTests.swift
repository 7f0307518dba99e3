import Admin
import HTTP
import Model
import Posix
import Raft
import State
import Testing

struct RollbackAdviceTests {
    /// Returns what node 1 of five voters reports.
    private func problems(refusing peers: [UInt64], hasQuorum: Bool = false) -> [ClusterProblem] {
        let voters = Membership(voters: (1...5).map { NodeID($0) })
        let members = voters.voters.map { id in
            NodeConfiguration.Peer(
                id: id, name: "gw\(id)", raft: HostPort(host: "192.0.2.\(id)", port: 8101),
                admin: .unix(path: "/run/admin.sock"))
        }
        let node = NodeConfiguration(
            cluster: "demo", node: .init(id: NodeID(1), name: "gw1"), dataDirectory: "data",
            admin: .unix(path: "/run/admin.sock"), peers: members)
        let directory = MemberDirectory(node: node, state: ClusterState(), membership: voters, committed: voters)
        let raft = Raft(
            RaftSettings(id: NodeID(1), timing: .lan, seed: 1),
            recovered: RecoveredRaftState(initialMembership: voters), at: .zero)
        var status = raft.status
        status.hasQuorum = hasQuorum
        return RollbackAdvice(directory, status, joinsWithTokens: true, configPath: "node.json5")
            .problems(
                intactNode: nil, rolledBackPeers: peers.map { NodeID($0) }, at: WallTime(millisecondsSince1970: 0))
    }

    private func commands(refusing peers: [UInt64], hasQuorum: Bool = false) -> [String?] {
        problems(refusing: peers, hasQuorum: hasQuorum).map(\.command)
    }

    @Test func aNewClusterIsAdvisedOnlyIfTheIntactVotersAreNoMajority() {
        #expect(Set(commands(refusing: [2, 3])) == ["gwnode join-tokens create"])
        #expect(Set(commands(refusing: [2, 3, 4])) == ["gwnode force-new-cluster --config node.json5"])
    }

    @Test func aNodeThatHasAQuorumAdvisesNoNewCluster() {
        #expect(Set(commands(refusing: [2, 3, 4], hasQuorum: true)) == ["gwnode join-tokens create"])
    }

    @Test func theRefusedVotersAreStoppedBeforeANewClusterIsForced() throws {
        let effect = try #require(problems(refusing: [2, 3, 4]).first).effect
        #expect(effect.contains("If `gwnode status` on gw2 shows a quorum, it serves the older data"))
        #expect(effect.contains("Stop gwnode on gw2. On gw1, stop gwnode, run this command, and start gwnode."))
    }
}
