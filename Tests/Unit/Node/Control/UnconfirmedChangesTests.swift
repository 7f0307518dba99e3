import Admin
import Node
import Posix
import Raft
import Testing

@Suite struct UnconfirmedChangesTests {
    private let local = NodeID(1)
    private let first = NodeID(2)
    private let second = NodeID(3)
    private var both: ServingPeers { ServingPeers(reachable: [first, second], present: [first, second]) }
    private var changes = UnconfirmedChanges<String>(of: NodeID(1))

    private mutating func turn(_ index: UInt64, connected: [UInt64] = [2, 3], at milliseconds: UInt64 = 0)
        -> UnconfirmedChanges<String>.Result
    {
        changes.turn(
            inForceThrough: LogIndex(index), peers: ServingPeers(reachable: [], present: connected.map { NodeID($0) }),
            at: .zero + .milliseconds(milliseconds))
    }

    @Test mutating func changeWaitsForEveryNodeAndRepeatsItsRequests() {
        changes.add("a", for: LogIndex(7), on: both, at: .zero)
        let requests = turn(6).messages
        #expect(requests.map(\.to) == [first, second] && requests[0].message == .request(LogIndex(7)))
        changes.handle(.reply(LogIndex(8)), from: first)
        let (early, late) = (turn(7, at: 100), turn(7, at: 200))
        #expect(early.messages.isEmpty && late.messages.map(\.to) == [second] && late.finished.isEmpty)
        changes.handle(.reply(LogIndex(7)), from: second)
        let finished = turn(7, at: 210).finished
        #expect(finished.map(\.waiter) == ["a"] && finished[0].lagging == [] && !changes.isAwaited)
    }

    @Test mutating func timeoutNamesTheLaggingNodesButNoDeadOne() {
        changes.add("a", for: LogIndex(7), on: both, at: .zero)
        let (early, late) = (turn(6, connected: [2], at: 4999), turn(6, connected: [2], at: 5000))
        #expect(early.finished.isEmpty && late.finished.map(\.lagging) == [[local, first]])
    }

    @Test(arguments: [false, true]) mutating func silentPeerIsAwaitedAndNamedOnlyDuringItsUpgrade(isUpgrading: Bool)
        throws
    {
        let node: TestNode = try TestNode()
        node.peers = [first: NodeVitals(pid: 2)]
        node.peers[first]?.isUpgrading = isUpgrading
        let view: ClusterStateView = node.view
        let start: Instant = .zero + .seconds(2)
        changes.add("a", for: LogIndex(7), on: ServingPeers(view, at: start), at: start)
        let lagging: [[[NodeID]]] = [start, start + UnconfirmedChanges<String>.timeout].map { now in
            changes.turn(inForceThrough: LogIndex(7), peers: ServingPeers(view, at: now), at: now).finished.map(
                \.lagging)
        }
        #expect(lagging == (isUpgrading ? [[], [[first]]] : [[[]], []]))
    }

    @Test mutating func newProcessConfirmsNothingWhileTheOldOneServes() {
        changes.isTakingOver = true
        changes.add("a", for: LogIndex(7), on: ServingPeers(reachable: [], present: []), at: .zero)
        changes.handle(.request(LogIndex(7)), from: first)
        let early = turn(7)
        #expect(early.messages.isEmpty && early.finished.isEmpty)
        changes.isTakingOver = false
        let late = turn(7)
        #expect(late.messages.map(\.message) == [.reply(LogIndex(7))] && late.finished.map(\.lagging) == [[]])
    }

    @Test mutating func changeAlsoWaitsForPeersThatBecomeReachable() {
        changes.add("a", for: LogIndex(7), on: ServingPeers(reachable: [], present: []), at: .zero)
        let result = changes.turn(inForceThrough: LogIndex(7), peers: both, at: .zero)
        #expect(result.finished.isEmpty && result.messages.map(\.to) == [first, second])
    }

    @Test mutating func peerGetsItsReplyOnceTheChangeIsInForce() throws {
        changes.handle(try ChangeConfirmation(decoding: ChangeConfirmation.request(LogIndex(7)).encoded()), from: first)
        let (early, late) = (turn(6), turn(9))
        #expect(early.messages.isEmpty && late.messages.map(\.to) == [first] && !changes.isAwaited)
        #expect(try ChangeConfirmation(decoding: late.messages[0].message.encoded()) == .reply(LogIndex(9)))
    }
}
