import Admin
import HTTP
import Model
import Node
import Posix
import Synchronization
import Testing
import VirtualIP
import gwnode

/// A cluster whose status becomes the next of `outcomes` with each request for a transfer.
private final class ScriptedElections: Sendable {
    private let outcomes: [StatusDocument]
    private let requests = Lock(0)

    init(_ outcomes: [StatusDocument]) { self.outcomes = outcomes }

    var transfers: Int { requests.withLock { $0 } }

    var client: ClusterAdminClient {
        ClusterAdminClient(addresses: [.unix(path: "/run/admin.sock")]) { request, _ throws(AdminExchangeError) in
            if request.method == .post { self.requests.withLock { $0 += 1 } }
            let status = self.outcomes[max(min(self.transfers, self.outcomes.count) - 1, 0)]
            return AdminClientResponse(status: 200, entityTag: nil, body: AdminResponse.json(status).body)
        }
    }
}

@Suite struct LeadershipTransferTests {
    private func election(of leader: UInt64, term: UInt64, termOfTarget: UInt64) throws -> StatusDocument {
        var status = try SampleStatus.healthy()
        (status.leader, status.term, status.nodes[1].term) = (leader, term, termOfTarget)
        return status
    }

    @Test func namesTheWinnerIfTheTargetHasPaused() throws {
        let cluster = ScriptedElections([try election(of: 3, term: 4, termOfTarget: 3)])
        let before = try SampleStatus.healthy()
        let error = #expect(throws: CommandError.self) { try cluster.client.transferLeadership(from: before, to: 2) }
        #expect(error?.lines == ["leadership went to another node: gw3 (3) leads, term 4; try again"])
        #expect(cluster.transfers == 1)
    }

    @Test func acceptsAnElectionThatWasAlreadyUnderWay() throws {
        var before = try election(of: 1, term: 4, termOfTarget: 4)
        before.leader = nil
        let cluster = ScriptedElections([try election(of: 2, term: 4, termOfTarget: 4)])
        #expect(try cluster.client.transferLeadership(from: before, to: 2).leader.id == 2)
    }

    @Test func givesUpOnASilentTarget() throws {
        var status = try SampleStatus.healthy()
        status.nodes[1].alive = false
        let error = #expect(throws: CommandError.self) {
            try ScriptedElections([status]).client.transferLeadership(from: SampleStatus.healthy(), to: 2)
        }
        #expect(error?.lines == ["leadership did not move: gw1 (1) leads, term 3; try again"])
    }

    @Test func stopsWaitingWhenTheLeaderReportsAFailure() throws {
        var (before, after) = (try SampleStatus.healthy(), try SampleStatus.healthy())
        (before.nodes[0].failedTransfers, after.nodes[0].failedTransfers) = (1, 2)
        let statuses = Lock([before, after, try election(of: 2, term: 4, termOfTarget: 4)])
        let client = ClusterAdminClient(addresses: [.unix(path: "/run/admin.sock")]) { request, _ in
            let status = statuses.withLock { request.method == .get && $0.count > 1 ? $0.removeFirst() : $0[0] }
            return AdminClientResponse(status: 200, entityTag: nil, body: AdminResponse.json(status).body)
        }
        let error = #expect(throws: CommandError.self) { try client.transferLeadership(from: before, to: 2) }
        #expect(error?.lines == ["leadership did not move: gw1 (1) leads, term 3; try again"])
        #expect(statuses.withLock { $0.count } == 1, "an earlier failure does not end the wait")
    }

    @Test func saysWhyAMoveHasCutRequests() throws {
        var (after, forwarding) = (try election(of: 2, term: 4, termOfTarget: 4), ForwardingStatus())
        forwarding.lastFallback = "node 2 cannot forward packets to this node"
        after.nodes[0].movedConnections = MigratedConnectionCounts()
        let before = after.nodes[0]
        after.nodes[0].movedConnections?.lost = 3
        (after.nodes[0].role, after.nodes[0].forwarding) = (.follower, .init(forwarding, at: .zero))
        #expect(
            ScriptedElections([after]).client.cutRequestsNotice(of: before).split(separator: "\n") == [
                "the move cut 3 requests in flight; to wait longer, raise moveTimeout in the node file of gw1",
                "connections could not stay on gw1, because node 2 cannot forward packets to this node",
            ])
    }

    @Test func namesTheOwnersThatLoseTheirConnections() throws {
        var (before, forwarding) = (try SampleStatus.healthy(), ForwardingStatus())
        var after = try election(of: 2, term: 4, termOfTarget: 4)
        after.nodes[1].forwarding = .init(forwarding, at: .zero)
        forwarding.ownedConnections = 3
        before.nodes[2].forwarding = .init(forwarding, at: .zero)
        #expect(ForwardingFormatter.cutConnections(from: before, to: after) == "")
        after.nodes[1].forwarding = nil
        #expect(
            ForwardingFormatter.cutConnections(from: before, to: after)
                == "the move cut 3 connections that gw3 still served, because gw2 does not forward connections\n")
        #expect(
            ChangeReview(of: .memberRemoval(before.nodes[2], before), at: .now()).harms.last
                == "gw3 still serves 3 connections; the removal cuts them after 10 s, and `gwnode node drain gw3` does not"
        )
    }

    @Test func triesAgainIfTheTargetHasOnlyLostTheElection() throws {
        let cluster = ScriptedElections([
            try election(of: 3, term: 4, termOfTarget: 4), try election(of: 2, term: 5, termOfTarget: 5),
        ])
        #expect(try cluster.client.transferLeadership(from: SampleStatus.healthy(), to: 2).leader.id == 2)
    }
}
