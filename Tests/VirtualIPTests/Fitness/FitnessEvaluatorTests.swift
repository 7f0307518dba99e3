import Posix
import Raft
import Testing
import VirtualIP

private let one = NodeID(1)
private let two = NodeID(2)
private let three = NodeID(3)
private let well = NodeImpairments()
private let closed = NodeImpairments(closedPorts: 1)

private func at(_ seconds: UInt64) -> Instant { .zero + .seconds(1000 + seconds) }

@Suite struct FitnessEvaluatorTests {
    private var judge = FitnessEvaluator()
    private let candidates: Set<NodeID> = [one, two, three]

    /// Returns the node to which `leader` should hand over at the given second, or nil if it should stay.
    private mutating func nextHolder(
        _ second: UInt64, _ nodes: [NodeID: NodeImpairments], among candidates: Set<NodeID>? = nil, leader: NodeID = one
    ) -> NodeID? {
        let candidates = candidates ?? self.candidates
        judge.judge(nodes, candidates: candidates, leader: leader, at: at(second))
        return judge.nextHolder(of: leader, among: nodes, candidates, at: at(second))
    }

    @Test mutating func whoServesWorseForThreeSecondsHandsOver() {
        let nodes = [one: closed, two: well, three: well]
        #expect(nextHolder(0, nodes) == nil)
        #expect(nextHolder(2, nodes) == nil && judge.unfit == [])
        #expect(nextHolder(3, nodes) == two && judge.unfit == [one])
    }

    @Test mutating func aMomentDoesNotCount() {
        let nodes = [one: closed, two: well, three: well]
        #expect(nextHolder(0, nodes) == nil)
        #expect(nextHolder(2, [one: well, two: well, three: well]) == nil)
        #expect(nextHolder(3, nodes) == nil)
        #expect(nextHolder(5, nodes) == nil)
        #expect(nextHolder(6, nodes) == two)
    }

    /// Some node must hold the addresses, even if all are impaired.
    @Test mutating func whoIsNoWorseThanTheOthersStays() {
        for second in UInt64(0)...10 { #expect(nextHolder(second, [one: closed, two: closed, three: closed]) == nil) }
        #expect(judge.unfit == [])
        for second in UInt64(11)...20 { #expect(nextHolder(second, [one: closed]) == nil) }
        let drained = [one: closed, two: well]
        for second in UInt64(21)...30 { #expect(nextHolder(second, drained, among: [one]) == nil) }
    }

    @Test mutating func theAddressesLeaveOnceInFiveMinutes() {
        _ = nextHolder(0, [one: closed, two: well])
        #expect(nextHolder(3, [one: closed, two: well]) == two)
        // The new holder becomes impaired, and the previous one recovers.
        let turned = [one: well, two: closed]
        for second in UInt64(4)..<304 { #expect(nextHolder(second, turned, leader: two) == nil) }
        #expect(nextHolder(304, turned, leader: two) == one)
    }

    @Test mutating func nothingMovesBackByItself() {
        _ = nextHolder(0, [one: closed, two: well])
        #expect(nextHolder(3, [one: closed, two: well]) == two)
        for second in UInt64(4)...1000 { #expect(nextHolder(second, [one: well, two: well], leader: two) == nil) }
    }

    @Test func whatMattersMostDecides() {
        let lost = NodeImpairments(lostUpstreams: 3)
        let refused = NodeImpairments(refusedAddresses: 9)
        #expect([closed, refused, lost, well].sorted() == [well, refused, lost, closed])
    }
}
