import Glibc
import Posix
import Raft
import Synchronization
import Testing

@Suite(.serialized, .timeLimit(.minutes(20)))
struct RaftNodeTests {
    @Test func proposalAtAnyNodeIsAppliedEverywhere() async throws {
        let cluster = TestCluster(3)
        try cluster.start()
        let leader = try cluster.leader()
        let follower = try cluster.follower()
        #expect(await cluster.propose([1], at: leader) == .success(0))
        #expect(await cluster.propose([2], at: follower) == .success(1))
        let everywhere = cluster.waiter.wait { cluster.members.allSatisfy { cluster.commands(at: $0) == [[1], [2]] } }
        #expect(everywhere)
    }

    @Test func aCommandThatNoNodeCouldReadNeverEntersTheLog() async throws {
        let cluster = TestCluster(3)
        try cluster.start()
        let refusal = ProposalError.beyondLimit(.tooLong(label: "command", limit: 1, offset: 0))
        for node in cluster.members {
            #expect(await cluster.propose(JournalHost.oversizedCommand, at: node) == .failure(refusal))
        }
        #expect(await cluster.propose([1], at: try cluster.leader()) == .success(0))
    }

    @Test func aConfirmedChangeIsReplayedWithoutAQuorum() async throws {
        let cluster = TestCluster(3)
        try cluster.start()
        let follower = try cluster.follower()
        #expect(await cluster.propose(JournalHost.durableCommand, at: follower) == .success(0))
        cluster.stopAll()
        try cluster.start(follower)
        #expect(cluster.waiter.wait { cluster.commands(at: follower) == [JournalHost.durableCommand] })
    }

    @Test func aStateThatNoFollowerWouldAcceptIsNotSaved() async throws {
        let cluster = TestCluster(1)
        cluster.options = { options in
            options.snapshot.entries = 2
            options.limits.maxSnapshotBytes = 8
        }
        try cluster.start()
        let node = NodeID(1)
        for value in 0..<4 {
            #expect(await cluster.propose([UInt8](repeating: 1, count: 9), at: node) == .success(value))
        }
        let isReported = cluster.waiter.wait {
            cluster.journals[node]!.problems.withLock {
                $0.contains { $0.summary.contains("state of more than 8 bytes") }
            }
        }
        #expect(isReported)
        #expect(cluster.nodes[node]?.status?.raft.snapshot == .zero)
    }

    @Test func aReadSeesWhatWasWrittenElsewhere() async throws {
        let cluster = TestCluster(3)
        try cluster.start()
        let leader = try cluster.leader()
        let follower = try cluster.follower()
        #expect(await cluster.propose([7], at: leader) == .success(0))
        let barrier = await cluster.read(at: follower)
        #expect((try? barrier.get()) != nil)
        #expect(cluster.commands(at: follower) == [[7]])
    }

    @Test func idleClusterExtendsItsLeaseWithoutHostTurns() throws {
        let cluster = TestCluster(3)
        try cluster.start()
        let areExtended = cluster.waiter.wait {
            cluster.journals.values.contains { $0.leaseExtensions.withLock { $0 >= 10 } }
        }
        #expect(areExtended)
    }

    @Test func singleNodeKeepsItsStateAcrossARestart() async throws {
        let cluster = TestCluster(1)
        try cluster.start()
        #expect(await cluster.propose([1], at: NodeID(1)) == .success(0))
        cluster.stop(NodeID(1))
        try cluster.start()
        #expect(await cluster.propose([2], at: NodeID(1)) == .success(1))
        #expect(cluster.commands(at: NodeID(1)) == [[1], [2]])
    }

    @Test func theWholeClusterRestartsFromDisk() async throws {
        let cluster = TestCluster(3)
        try cluster.start()
        let leader = try cluster.leader()
        for value in 0..<20 { #expect(await cluster.propose([UInt8(value)], at: leader) == .success(value)) }
        cluster.stopAll()
        try cluster.start()
        let next = try cluster.leader()
        #expect(await cluster.propose([99], at: next) == .success(20))
        let expected = (0..<20).map { [UInt8($0)] } + [[99]]
        #expect(cluster.waiter.wait { cluster.members.allSatisfy { cluster.commands(at: $0) == expected } })
    }

    @Test func anotherNodeTakesOverFromADeadLeader() async throws {
        let cluster = TestCluster(3)
        try cluster.start()
        let first = try cluster.leader()
        #expect(await cluster.propose([1], at: first) == .success(0))
        cluster.stop(first)
        let second = try cluster.leader()
        #expect(second != first)
        #expect(await cluster.propose([2], at: second) == .success(1))
        try cluster.start(first)
        #expect(cluster.waiter.wait { cluster.commands(at: first) == [[1], [2]] })
    }

    @Test func leadershipIsHandedOverAtAGracefulStop() async throws {
        let cluster = TestCluster(3)
        try cluster.start()
        let first = try cluster.leader()
        #expect(await cluster.propose([1], at: first) == .success(0))
        cluster.stop(first, graceful: true)
        let second = try cluster.leader()
        #expect(await cluster.propose([2], at: second) == .success(1))
    }

    @Test func restartedNodeCatchesUpFromTheLog() async throws {
        let cluster = TestCluster(3)
        try cluster.start()
        let follower = try cluster.follower()
        cluster.stop(follower)
        let leader = try cluster.leader()
        for value in 0..<50 { #expect(await cluster.propose([UInt8(value)], at: leader) == .success(value)) }
        try cluster.start(follower)
        #expect(cluster.waiter.wait { cluster.commands(at: follower).count == 50 })
        #expect(cluster.journals[follower]!.restoreCount.withLock { $0 } == 0)
    }

    @Test func farBehindNodeCatchesUpFromASnapshot() async throws {
        let cluster = TestCluster(3)
        cluster.options = { options in
            options.snapshot.entries = 20
            options.limits.retainedEntries = 5
            options.limits.snapshotChunkBytes = 100
        }
        try cluster.start()
        let follower = try cluster.follower()
        cluster.stop(follower)
        let leader = try cluster.leader()
        for value in 0..<100 { #expect(await cluster.propose([UInt8(value)], at: leader) == .success(value)) }
        try cluster.start(follower)
        #expect(cluster.waiter.wait { cluster.commands(at: follower).count == 100 })
        #expect(cluster.journals[follower]!.restoreCount.withLock { $0 } >= 1)
        // The installed snapshot must also be on the node's disk.
        #expect(await cluster.propose([200], at: follower) == .success(100))
        cluster.stop(follower)
        try cluster.start(follower)
        #expect(await cluster.propose([201], at: follower) == .success(101))
        #expect(cluster.commands(at: follower).count == 102)
    }

    @Test func aRestartedFollowerCatchesUpWithoutAnotherWrite() async throws {
        let cluster = TestCluster(3)
        try cluster.start()
        let leader = try cluster.leader()
        let follower = try cluster.follower()
        #expect(await cluster.propose([1], at: leader) == .success(0))
        #expect(cluster.waiter.wait { cluster.commands(at: follower) == [[1]] })
        cluster.stop(follower)
        try cluster.start(follower)
        // The leader knows that the log of the restarted node matches, and has nothing new to send.
        #expect(cluster.waiter.wait(seconds: 10) { cluster.commands(at: follower) == [[1]] })
    }

    @Test func requestsTimeOutWithoutAQuorum() async throws {
        let cluster = TestCluster(3)
        try cluster.start()
        let leader = try cluster.leader()
        for other in cluster.members where other != leader { cluster.stop(other) }
        let result = await cluster.propose([1], at: leader, seconds: 1)
        #expect(result == .failure(.timedOut) || result == .failure(.noLeader))
        #expect(await cluster.read(at: leader, seconds: 1) != .success(LogIndex(0)))
    }

    @Test func proposalsInFlightFailWhenTheNodeStops() async throws {
        let cluster = TestCluster(3)
        try cluster.start()
        let leader = try cluster.leader()
        for other in cluster.members where other != leader { cluster.stop(other) }
        let node = cluster.nodes[leader]!
        async let result = withCheckedContinuation { (continuation: CheckedContinuation<_, Never>) in
            node.propose([1], timeout: .seconds(60)) { continuation.resume(returning: $0) }
        }
        node.perform { _ in }
        cluster.stop(leader)
        let outcome = await result
        #expect(outcome == .failure(.stopping) || outcome == .failure(.noLeader))
        let late = await withCheckedContinuation { continuation in
            node.propose([1], timeout: .seconds(60)) { continuation.resume(returning: $0) }
        }
        #expect(late == .failure(.stopping))
    }

    @Test func nodesLearnWhatTheOthersPublish() async throws {
        let cluster = TestCluster(3)
        try cluster.start()
        for (id, node) in cluster.nodes { node.publish(info: [UInt8(id.number), 1]) }
        for (id, node) in cluster.nodes { node.publish(info: [UInt8(id.number), 2]) }
        let known = cluster.waiter.wait {
            cluster.members.allSatisfy { id in
                let infos = cluster.journals[id]!.infos.withLock { $0 }
                return cluster.members.allSatisfy { $0 == id || infos[$0] == [UInt8($0.number), 2] }
            }
        }
        #expect(known)
    }

    @Test func peerMessagesReachOnlyTheirTargetInOrder() async throws {
        let cluster = TestCluster(3)
        try cluster.start()
        let sender = try cluster.leader()
        let receiver = try cluster.follower()
        cluster.nodes[sender]!.publish(info: [0])
        // Once the info has arrived, the lane that carries peer messages is connected.
        #expect(cluster.waiter.wait { cluster.journals[receiver]!.infos.withLock { $0[sender] == [0] } })
        let messages = (1...3).map { [UInt8](repeating: $0, count: 1 << 20) }
        // These nodes have no certificates, so this message must not arrive.
        cluster.nodes[sender]!.send(peerMessage: [9], to: receiver, requiresTLS: true)
        for message in messages { cluster.nodes[sender]!.send(peerMessage: message, to: receiver) }
        #expect(cluster.waiter.wait { cluster.journals[receiver]!.peerMessages.withLock { $0[sender] == messages } })
        for (id, journal) in cluster.journals where id != receiver {
            #expect(journal.peerMessages.withLock { $0.isEmpty })
        }
    }

    @Test func removedNodeStopsEvenAfterARestart() async throws {
        let cluster = TestCluster(3)
        try cluster.start()
        let leader = try cluster.leader()
        let removed = try cluster.follower()
        _ = try await cluster.propose([1], at: leader).get()
        let refusal = await withCheckedContinuation { continuation in
            cluster.nodes[leader]!.changeMembership(.remove(removed)) { continuation.resume(returning: $0) }
        }
        try #require(refusal == nil)
        let others = cluster.nodes.filter { $0.key != removed }.map(\.value)
        let isRemoved = cluster.waiter.wait {
            others.allSatisfy { $0.status?.raft.committedMembership.contains(removed) == false }
        }
        try #require(isRemoved)
        for node in others { node.connect(to: cluster.addressBook.filter { $0.id != removed }, removed: [removed]) }
        for _ in 1...2 {
            let hasStopped = cluster.waiter.wait { cluster.journals[removed]!.failure.withLock { $0 == .removed } }
            #expect(hasStopped)
            cluster.stop(removed)
            try cluster.start(removed)
        }
        _ = try await cluster.propose([2], at: leader).get()
    }

    /// A byte offset inside the term-and-vote record at the start of a log segment.
    private static let firstHardStateOffset = 90

    @Test("corruption on a minority (Jepsen NATS 2.12.1): the damaged node refuses to start, the others lose nothing")
    func corruptedNodeRefusesToStartAndTheOthersContinue() async throws {
        let cluster = TestCluster(3)
        try cluster.start()
        let leader = try cluster.leader()
        let damaged = try cluster.follower()
        for value in 0..<10 { #expect(await cluster.propose([UInt8(value)], at: leader) == .success(value)) }
        cluster.stop(damaged)
        let disk = PosixFileSystem()
        let path = "\(cluster.directory.path)/\(damaged)/wal/00000000000000000001.wal"
        let byte = try disk.contents(of: path)[Self.firstHardStateOffset]
        try disk.write([byte ^ 4], to: disk.open(path), at: Self.firstHardStateOffset)
        let error = #expect(throws: RaftNodeError.self) { try TestCluster.Node(cluster.makeOptions(damaged)) }
        #expect("\(error!)".contains("\(path): damaged at byte"))
        #expect(await cluster.propose([99], at: leader) == .success(10))
    }

    @Test func aSecondProcessInTheSameDirectoryIsRefused() throws {
        let cluster = TestCluster(1)
        try cluster.start()
        let error = #expect(throws: RaftNodeError.self) { try TestCluster.Node(cluster.makeOptions(NodeID(1))) }
        #expect("\(error!)".contains("in use by process"))
    }

    @Test func aNodeThatHasLostItsAddressIsToldToRejoin() {
        let error = RaftNodeError.system(SystemError("bind", "192.0.2.1:8101", code: EADDRNOTAVAIL))
        #expect(error.description.contains("give the machine that address again"))
        #expect(error.description.contains("--rejoin"))
    }

    @Test func aDirectoryOfAnotherNodeIsRefused() throws {
        let cluster = TestCluster(1)
        try cluster.start()
        cluster.stopAll()
        cluster.options = { $0.cluster = "other" }
        let error = #expect(throws: RaftNodeError.self) { try TestCluster.Node(cluster.makeOptions(NodeID(1))) }
        #expect("\(error!)".contains("holds the data of node 1 of cluster 'test'"))
    }

    /// Otherwise a rollback would go unnoticed if all nodes died right after their first change.
    @Test func peerStartsAreOnDiskBeforeAChangeIsConfirmed() async throws {
        let cluster = TestCluster(3)
        try cluster.start()
        let leader = try cluster.leader()
        #expect(await cluster.propose(JournalHost.durableCommand, at: leader) == .success(0))
        let file = try PeerStartHistoryFile.load(from: cluster.makeOptions(leader).dataDirectory, PosixFileSystem())
        #expect(!file.nodes.isEmpty)
    }

    /// Copies a data directory, as a nightly backup of the machine would.
    private func copyDirectory(_ source: String, to target: String) throws {
        let disk = PosixFileSystem()
        for directory in ["", "/wal", "/snapshots"] {
            try disk.createDirectory(target + directory)
            for name in try disk.names(in: source + directory) {
                guard let bytes = try? disk.contents(of: "\(source)\(directory)/\(name)"), !bytes.isEmpty else {
                    continue
                }
                try disk.write(bytes, to: disk.create("\(target)\(directory)/\(name)", reserving: 0), at: 0)
            }
        }
    }

    @Test("a node whose data directory was set back has forgotten what it acknowledged, and is kept out")
    func nodeWithARolledBackDirectoryIsRefused() async throws {
        let cluster = TestCluster(3)
        try cluster.start()
        let victim = try cluster.follower()
        let others = cluster.members.filter { $0 != victim }
        let data = "\(cluster.directory.path)/\(victim)"
        cluster.stop(victim)
        try copyDirectory(data, to: "\(cluster.directory.path)/copy")
        let restarted = Instant.now()
        try cluster.start(victim)
        let haveReconnected = cluster.waiter.wait {
            others.allSatisfy { id in
                let peer = cluster.nodes[id]!.status?.peers.first { $0.id == victim }
                return peer?.lastReceived.map { $0 > restarted } == true
            }
        }
        try #require(haveReconnected)
        #expect(await cluster.propose([1], at: try cluster.leader()) == .success(0))
        #expect(cluster.waiter.wait { cluster.commands(at: victim) == [[1]] })
        cluster.stop(victim)
        try copyDirectory("\(cluster.directory.path)/copy", to: data)
        try cluster.start(victim)
        let isRefused = cluster.waiter.wait {
            others.allSatisfy { id in
                cluster.nodes[id]!.status?.peers.contains { $0.id == victim && $0.refusal != nil } == true
            }
        }
        #expect(isRefused)
        #expect(await cluster.propose([2], at: try cluster.leader()) == .success(1))
    }

    /// `JournalHost` sets no vote policy, like an application that is slower than the election.
    @Test func refusedNodesDoNotElectEachOther() async throws {
        let cluster = TestCluster(3)
        let (intact, first, second) = (cluster.members[0], cluster.members[1], cluster.members[2])
        let path = cluster.directory.path
        try cluster.start()
        #expect(await cluster.propose([1], at: try cluster.leader()) == .success(0))
        try #require(cluster.waiter.wait { cluster.members.allSatisfy { cluster.commands(at: $0) == [[1]] } })
        cluster.stopAll()
        for id in [first, second] { try copyDirectory("\(path)/\(id)", to: "\(path)/copy\(id)") }
        try cluster.start()
        #expect(await cluster.propose([2], at: try cluster.leader()) == .success(1))
        let hasHeardBoth = cluster.waiter.wait {
            cluster.commands(at: intact) == [[1], [2]]
                && cluster.nodes[intact]!.status?.peers.allSatisfy { $0.lastReceived != nil } == true
        }
        try #require(hasHeardBoth)
        for id in [first, second] {
            cluster.stop(id)
            try copyDirectory("\(path)/copy\(id)", to: "\(path)/\(id)")
        }
        try cluster.start(first)
        try #require(
            cluster.waiter.wait { cluster.nodes[first]!.status?.peers.contains(where: \.reportsRollback) == true })
        try cluster.start(second)
        #expect(cluster.waiter.wait { [first, second].allSatisfy { cluster.commands(at: $0) == [[1], [2]] } })
        #expect(await cluster.propose([3], at: intact) == .success(2))
    }

    @Test func aNodeReportsEntriesThatDifferOnlyInTheirContent() async throws {
        let cluster = TestCluster(3)
        try cluster.start()
        let intact = try cluster.follower()
        #expect(await cluster.propose(JournalHost.durableCommand, at: intact) == .success(0))
        cluster.stop(intact)
        do {
            var stored = NodeStorage<PosixFileSystem>.Recovered()
            var storage = try NodeStorage.open(
                cluster.makeOptions(intact).dataDirectory, disk: PosixFileSystem(),
                owner: .init(cluster: "test", node: intact, newIncarnation: 1, created: "now"), into: &stored)
            var entry = try #require(stored.entries.last)
            entry.payload = .command(try #require(entry.proposal), [1])
            try storage.persist([RaftDiskWrite(id: .init(1), hardState: nil, snapshot: nil, entries: [entry])])
        }
        try cluster.start(intact)
        let journal = cluster.journals[intact]!
        #expect(
            cluster.waiter.wait {
                journal.problems.withLock { $0.map(\.subject).contains(ConsensusProblem.divergenceSubject) }
            })
    }

    @Test("an entry that a node cannot read is never skipped: the node stops, and the others go on")
    func anUnreadableEntryStopsTheNode() async throws {
        let cluster = TestCluster(3)
        try cluster.start()
        let leader = try cluster.leader()
        let outdated = try cluster.follower()
        cluster.journals[outdated]!.unknownCommand.withLock { $0 = [7] }
        #expect(await cluster.propose([1], at: leader) == .success(0))
        #expect(await cluster.propose([7], at: leader) == .success(1))
        #expect(await cluster.propose([2], at: leader) == .success(2))
        #expect(cluster.waiter.wait { cluster.journals[outdated]!.failure.withLock { $0 != nil } })
        #expect("\(cluster.journals[outdated]!.failure.withLock { $0! })".contains("cannot read"))
        #expect(cluster.commands(at: outdated) == [[1]])
    }

    @Test func nodeKeepsItsStateIfItCannotReadASnapshot() async throws {
        let cluster = TestCluster(3)
        cluster.options = { options in
            options.snapshot.entries = 20
            options.limits.retainedEntries = 5
        }
        try cluster.start()
        let outdated = try cluster.follower()
        let leader = try cluster.leader()
        #expect(await cluster.propose([0], at: leader) == .success(0))
        #expect(cluster.waiter.wait { cluster.commands(at: outdated) == [[0]] })
        cluster.stop(outdated)
        for value in 1..<50 {
            #expect(await cluster.propose([UInt8(value)], at: try cluster.leader()) == .success(value))
        }
        TestCluster.canReadSnapshots.withLock { $0 = false }
        defer { TestCluster.canReadSnapshots.withLock { $0 = true } }
        try cluster.start(outdated)
        let reportsProblem = cluster.waiter.wait {
            cluster.journals[outdated]!.problems.withLock { $0 }.contains {
                $0.summary.contains("cannot load the leader's snapshot")
            }
        }
        #expect(reportsProblem)
        #expect(cluster.journals[outdated]!.failure.withLock { $0 } == nil)
        cluster.stop(outdated)
        TestCluster.canReadSnapshots.withLock { $0 = true }
        try cluster.start(outdated)
        #expect(cluster.waiter.wait { cluster.commands(at: outdated).count == 50 })
    }
}
