import Posix
import Raft
import Testing
import VirtualIP

private let one = NodeID(1)
private let two = NodeID(2)
private let three = NodeID(3)
private let healthy = NodeImpairments()
private let portClosed = NodeImpairments(closedPorts: 1)

private func at(_ seconds: UInt64) -> Instant { .zero + .seconds(1000 + seconds) }

@Suite struct FitnessEvaluatorTests {
    private var evaluator = NodeFitnessEvaluator()
    private let candidates: Set<NodeID> = [one, two, three]

    /// Returns the node to which `leader` should hand over at the given second, or nil if it should stay.
    private mutating func nextHolder(
        _ second: UInt64, _ nodes: [NodeID: NodeImpairments], among candidates: Set<NodeID>? = nil, leader: NodeID = one
    ) -> NodeID? {
        let candidates = candidates ?? self.candidates
        evaluator.evaluate(nodes, candidates: candidates, leader: leader, at: at(second))
        return evaluator.nextHolder(of: leader, among: nodes, candidates, at: at(second))
    }

    @Test mutating func leaderImpairedForThreeSecondsHandsOver() {
        let nodes = [one: portClosed, two: healthy, three: healthy]
        #expect(nextHolder(0, nodes) == nil)
        #expect(nextHolder(2, nodes) == nil && evaluator.unfit == [])
        #expect(nextHolder(3, nodes) == two && evaluator.unfit == [one])
    }

    @Test(arguments: 0..<3)
    mutating func aLeaderWithADiskProblemHandsOver(kind: Int) {
        var impaired = healthy
        impaired.storage.fileRoots = kind == 0 ? 1 : 0
        impaired.storage.cannotBuffer = kind == 1
        impaired.storage.isLogFull = kind == 2
        let nodes = [one: impaired, two: portClosed, three: healthy]
        #expect(nextHolder(0, nodes) == nil && !impaired.description.isEmpty)
        #expect(nextHolder(3, nodes) == three)
    }

    @Test mutating func briefImpairmentIsIgnored() {
        let nodes = [one: portClosed, two: healthy, three: healthy]
        #expect(nextHolder(0, nodes) == nil)
        #expect(nextHolder(2, [one: healthy, two: healthy, three: healthy]) == nil)
        #expect(nextHolder(3, nodes) == nil)
        #expect(nextHolder(5, nodes) == nil)
        #expect(nextHolder(6, nodes) == two)
    }

    /// Some node must hold the addresses, even if all are impaired.
    @Test mutating func leaderStaysIfNoCandidateIsBetter() {
        for second in UInt64(0)...10 {
            #expect(nextHolder(second, [one: portClosed, two: portClosed, three: portClosed]) == nil)
        }
        #expect(evaluator.unfit == [])
        for second in UInt64(11)...20 { #expect(nextHolder(second, [one: portClosed]) == nil) }
        let drained = [one: portClosed, two: healthy]
        for second in UInt64(21)...30 { #expect(nextHolder(second, drained, among: [one]) == nil) }
    }

    @Test mutating func addressesMoveAtMostOnceInFiveMinutes() {
        _ = nextHolder(0, [one: portClosed, two: healthy])
        #expect(nextHolder(3, [one: portClosed, two: healthy]) == two)
        // The new holder becomes impaired, and the previous one recovers.
        let reversed = [one: healthy, two: portClosed]
        for second in UInt64(4)..<304 { #expect(nextHolder(second, reversed, leader: two) == nil) }
        #expect(nextHolder(304, reversed, leader: two) == one)
    }

    @Test mutating func addressesDoNotFailBack() {
        _ = nextHolder(0, [one: portClosed, two: healthy])
        #expect(nextHolder(3, [one: portClosed, two: healthy]) == two)
        for second in UInt64(4)...1000 {
            #expect(nextHolder(second, [one: healthy, two: healthy], leader: two) == nil)
        }
    }

    @Test func impairmentsAreOrderedBySeverity() {
        let lost = NodeImpairments(unreachableUpstreams: 3)
        let refused = NodeImpairments(refusedAddresses: 9)
        #expect([portClosed, refused, lost, healthy].sorted() == [healthy, refused, lost, portClosed])
    }
}
