import Admin
import HTTP
import Model
import Node
import Posix
import Synchronization
import Testing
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
            let status = self.outcomes[min(self.transfers, self.outcomes.count) - 1]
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

    @Test func triesAgainIfTheTargetHasOnlyLostTheElection() throws {
        let cluster = ScriptedElections([
            try election(of: 3, term: 4, termOfTarget: 4), try election(of: 2, term: 5, termOfTarget: 5),
        ])
        #expect(try cluster.client.transferLeadership(from: SampleStatus.healthy(), to: 2).leader.id == 2)
    }
}
