import Posix
import Raft
import Testing
import VirtualIP

@Suite struct RaftDatagramTests {
    private let key = ReleaseNoticeSigningKey(first: 1, second: 2)

    @Test func onlyTheSendersKeyOpensIt() {
        let datagram = RaftDatagram(sender: NodeID(3), .leaseReleased(LeaseReleased(term: Term(7))))
        let bytes = datagram.encoded(key: key)
        #expect(RaftDatagram(bytes) { $0 == NodeID(3) ? key : nil } == datagram)
        #expect(RaftDatagram(bytes) { _ in ReleaseNoticeSigningKey(first: 1, second: 3) } == nil)
    }

    @Test func aProposalIsRefused() {
        let proposal = ForwardedProposal(id: ProposalID(node: NodeID(3), boot: 1, sequence: 1), command: [1])
        #expect(
            RaftDatagram(RaftDatagram(sender: NodeID(3), .proposal(proposal)).encoded(key: key)) { _ in key } == nil)
    }
}
