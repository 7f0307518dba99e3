import Posix
import Raft
import Testing

struct StepDownTests {
    private var cluster = CoreCluster()
    private let term: Term

    init() {
        cluster.elect(1)
        term = cluster[1].term
    }

    private mutating func stall(_ nodes: [UInt64]) {
        for node in nodes { cluster.nodes[NodeID(node)]!.diskIsStalled = true }
    }

    private var keepsLease: Bool { cluster[1].term == term && cluster[1].lease?.isHeld(at: cluster.now) == true }

    @Test(arguments: [[1, 2, 3], [1, 2]] as [[UInt64]])
    mutating func aLeaderStaysWhileTheOthersCouldNotElectOne(stalled: [UInt64]) {
        stall(stalled)
        cluster.propose(at: 1)
        let last = cluster[1].last.index
        cluster.run(.seconds(12))
        #expect(keepsLease)
        #expect(cluster[1].last.index == last.next, "hung disks get a single probe")
    }

    private mutating func delayWrites(of nodes: [UInt64], by milliseconds: UInt64) {
        stall(nodes)
        cluster.run(.milliseconds(milliseconds))
        for node in nodes { cluster.unstallDisk(of: node) }
    }

    @Test(arguments: [(60, true), (700, true), (1900, true), (2100, false)] as [(UInt64, Bool)])
    mutating func aLeaderWithoutADiskLeavesIfTheOthersWriteInTime(milliseconds: UInt64, leaves: Bool) {
        cluster[1].handleStorageFailure()
        delayWrites(of: [2, 3], by: milliseconds)
        #expect(keepsLease == !leaves)
    }

    @Test mutating func aLeaderStaysIfAllDisksAreEquallySlow() {
        for _ in 0..<20 {
            stall([1, 2, 3])
            cluster.propose(at: 1)
            delayWrites(of: [2, 3, 1], by: 700)
        }
        #expect(keepsLease)
    }

    @Test mutating func aLeaderWithASlowDiskLeavesAfterTwoProbes() {
        stall([1])
        cluster.propose(at: 1)
        cluster.run(.milliseconds(1100))
        #expect(keepsLease, "one probe may only show that a shared stall has ended")
        cluster.run(.milliseconds(500))
        #expect(!keepsLease)
    }

    @Test(arguments: [([1, 2, 3], true), ([3], true), ([2], false)] as [([UInt64], Bool)])
    mutating func aLeaderMakesWayOnlyOnceTheBetterNodeHasWritten(slow: [UInt64], includesRecovery: Bool) {
        stall(slow)
        let now = cluster.now
        cluster[1].makeWay(for: NodeID(2), at: now)
        cluster.run(.milliseconds(700))
        if includesRecovery { for node in slow { cluster.unstallDisk(of: node) } }
        cluster.run(.milliseconds(100))
        #expect(cluster.leader == NodeID(includesRecovery ? 2 : 1))
    }

    @Test mutating func aLeaderStaysIfItsDiskRecoversJustAfterTheOthers() {
        stall([1])
        cluster.propose(at: 1)
        cluster.run(.milliseconds(800))
        cluster.unstallDisk(of: 1)
        cluster.run(.seconds(1))
        #expect(keepsLease)
    }

    @Test mutating func aLeaderStepsDownOnceOnlyItsOwnDiskHangs() throws {
        stall([1, 2, 3])
        cluster.propose(at: 1)
        cluster.run(.seconds(2))
        cluster.unstallDisk(of: 2)
        cluster.unstallDisk(of: 3)
        cluster.run(.seconds(6))
        #expect(try #require(cluster.leader) != NodeID(1))
    }
}
