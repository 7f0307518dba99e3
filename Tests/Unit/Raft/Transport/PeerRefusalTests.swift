import Raft
import Testing

@Suite struct PeerRefusalTests {
    private let refused = NodeID(1)
    private let refusing = NodeID(2)

    @Test func theRefusedNodeDecodesTheCause() {
        for sent in [PeerRefusal.rolledBack(refused), .unknownJoiner(refused, on: refusing), PeerRefusal("no")] {
            let received = PeerRefusal(received: sent.text, by: refused)
            #expect(received.cause == sent.cause)
            #expect("\(sent)" == "this node refuses it: \(sent.text)")
            #expect("\(received)" == "it refuses this node: \(sent.text)")
        }
        #expect(PeerRefusal(received: PeerRefusal.rolledBack(refusing).text, by: refused).cause == .other)
        #expect(PeerRefusal(received: PeerRefusal.outdated(refused).text, by: refused).cause == .other)
    }

    @Test func thePhrasesAreThoseOfTheLastRelease() {
        let rollback = "the data directory of node 1 was rolled back to an older copy"
        #expect(PeerRefusal.rolledBack(refused).text.contains(rollback))
        #expect(PeerRefusal.unknownJoiner(refused, on: refusing).text.contains("has not learned that"))
    }
}
