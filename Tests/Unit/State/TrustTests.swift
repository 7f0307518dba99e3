import Model
import Posix
import Raft
import State
import TLS
import Testing

@Suite struct TrustTests {
    private struct Cluster {
        let sealingKey = SealingKey.random()
        let token = JoinToken.random()
        var state = ClusterState()
        var now = WallTime(secondsSince1970: 1000)

        init(uses: Int = 2) throws {
            _ = state.apply(.raiseLevel(.third, author: "test", at: now))
            let first = MemberRecord(id: NodeID(1), name: "gw1", raft: "10.0.0.1:8101", admin: "", version: "1")
            _ = state.apply(.describeMember(first, at: now))
            try apply(.found(.generate(sealedWith: sealingKey), NodeID(1), Self.key(1).hash))
            try apply(.createToken(JoinTokenRecord(token, sealedWith: sealingKey, uses: uses, at: now)))
        }

        static func key(_ number: UInt8) -> PublicKey { PublicKey(der: [number]) }

        /// Also checks that the command and the resulting state survive their encodings.
        @discardableResult
        mutating func apply(_ action: TrustChange.Action) throws -> StateCommandOutcome {
            let command = ClusterStateCommand.changeTrust(TrustChange(action, author: "test", at: now))
            #expect(try ClusterStateCommand(decoding: command.encoded()) == command)
            let outcome = state.apply(command)
            #expect(try ClusterState(decoding: state.encoded()) == state)
            return outcome
        }

        @discardableResult
        mutating func admit(_ number: UInt8, name: String? = nil, replacing: UInt64? = nil) throws
            -> StateCommandOutcome
        {
            let address = SocketAddress("10.0.0.\(number):8101")!
            return try apply(
                .admit(
                    NodeAdmission(
                        token: token.id, key: Self.key(number).hash, name: name ?? "gw\(number)", raft: address,
                        admin: address, replaces: replacing.map { NodeID($0) })))
        }

        mutating func announce(_ id: UInt64, name: String, raft: String, votes: Bool = true) -> StateCommandOutcome {
            let record = MemberRecord(id: NodeID(id), name: name, raft: raft, admin: "", version: "")
            return state.apply(.changeMember(MemberChangeCommand(.add(record, votes: votes), author: "test", at: now)))
        }

        mutating func start(_ id: UInt64) {
            var record = state.members[NodeID(id)]!
            record.version = "1"
            _ = state.apply(.describeMember(record, at: now))
        }
    }

    /// Returns the rosters of a cluster of node 1 after 2 has joined, after 3 has joined, and after 4 has replaced 1.
    private func rosters() throws -> [MemberRoster] {
        var cluster = try Cluster(uses: 3)
        return try (UInt8(2)...4).map { number in
            try cluster.admit(number, replacing: number == 4 ? 1 : nil)
            return MemberRoster(
                of: cluster.state, removed: number == 4 ? [NodeID(1)] : [], at: LogIndex(UInt64(number)))
        }
    }

    private func follower(_ id: UInt64) -> RaftCoreStatus {
        let recovered = RecoveredRaftState(initialMembership: Membership(voters: []))
        return Raft(RaftSettings(id: NodeID(id), seed: 1), recovered: recovered, at: .zero).status
    }

    @Test func rosterAddsAndRemovesKeysButReplacesNone() throws {
        let roster = try rosters()[2]
        let hash = { (number: UInt8) in [Cluster.key(number).hash] }
        var policy = PeerPolicy(keys: [NodeID(1): hash(1), NodeID(2): hash(22)])
        roster.update(&policy)
        #expect(policy.keys == [NodeID(2): hash(22), NodeID(3): hash(3), NodeID(4): hash(4)])
        var book = [PeerAddress(id: NodeID(1), address: "one:1"), PeerAddress(id: NodeID(3), address: "three:1")]
        roster.update(&book, of: NodeID(2))
        #expect(book.map(\.address) == ["three:1", "10.0.0.4:8101"])
    }

    @Test func damagedRosterIsRefused() throws {
        let roster = try rosters()[2]
        let bytes = roster.encoded()
        #expect(try MemberRoster(decoding: bytes) == roster)
        for offset in bytes.indices {
            var damaged = bytes
            damaged[offset] ^= 0x81
            #expect((try? MemberRoster(decoding: damaged)) == nil)
            #expect((try? MemberRoster(decoding: Array(bytes[..<offset]))) == nil)
        }
    }

    @Test func newestRosterIsKeptAndPassedOnUntilTheLogHasIt() throws {
        let all = try rosters()
        var (exchange, raft) = (MemberRosterExchange(adopted: nil), follower(2))
        #expect(exchange.update(local: all[0], received: [all[2], all[1]], raft, openedConnections: 1) == all[2])
        #expect(exchange.update(local: all[0], received: [all[1]], raft, openedConnections: 1) == nil)
        #expect(exchange.update(local: all[2], received: all, raft, openedConnections: 2) == all[2])
        #expect(exchange.adopted == all[2], "a restart would still forget the entry")
        raft.recordedCommit = all[2].index
        _ = exchange.update(local: all[2], received: all, raft, openedConnections: 2)
        #expect(exchange.adopted == nil)
    }

    @Test func rosterFromBeforeARemovalOrTheOwnAdmissionIsIgnored() throws {
        let older = try rosters()[1]
        for (id, removed) in [(UInt64(4), Set<NodeID>()), (2, [NodeID(1)])] {
            var exchange = MemberRosterExchange(adopted: nil)
            let local = MemberRoster(of: ClusterState(), removed: removed, at: .zero)
            _ = exchange.update(local: local, received: [older], follower(id), openedConnections: 0)
            #expect(exchange.adopted == nil)
        }
    }

    @Test func theSameKeyGetsTheSameAnswerAndSpendsOneUse() throws {
        var cluster = try Cluster(uses: 1)
        #expect(try cluster.admit(2) == .applied)
        #expect(try cluster.admit(2) == .unchanged)
        #expect(
            try cluster.admit(2, name: "other")
                == .refused(.trust(.admittedDifferently(name: "gw2", raft: "10.0.0.2:8101"))))
        #expect(try cluster.admit(3) == .refused(.trust(.spentToken(cluster.token.id))))
        #expect(try cluster.admit(1) == .refused(.trust(.spentToken(cluster.token.id))))
        cluster.now = cluster.now + .seconds(3600)
        #expect(try cluster.admit(2) == .refused(.trust(.expiredToken(cluster.token.id))))
    }

    @Test func aReplacementGetsTheNameButNotTheIDOrKey() throws {
        var cluster = try Cluster()
        try cluster.admit(2)
        #expect(try cluster.admit(3, name: "gw2") == .refused(.trust(.nameInUse("gw2"))))
        #expect(try cluster.admit(3, name: "gw2", replacing: 2) == .applied)
        _ = cluster.state.apply(.cleanUpMembers([NodeID(2)], at: cluster.now))
        #expect(cluster.state.trust.credentials.keys.sorted() == [NodeID(1), NodeID(3)])
        #expect(cluster.state.unusedNodeID == NodeID(4))
    }

    @Test(arguments: ["10.0.0.2:8101", "gw2.example.org:8101"], [false, true])
    func anAnnouncedMemberKeepsItsIDAndRoleAndGetsOneKey(raft: String, votes: Bool) throws {
        var cluster = try Cluster(uses: 3)
        let id = NodeID(7)
        #expect(cluster.announce(7, name: "gw2", raft: raft) == .refused(.trust(.needsJoin)))
        _ = cluster.state.apply(.raiseLevel(.sixth, author: "test", at: cluster.now))
        #expect(cluster.announce(7, name: "gw2", raft: raft, votes: votes) == .applied)
        #expect(try cluster.admit(2) == .applied)
        #expect(try cluster.admit(2) == .unchanged)
        #expect(cluster.state.trust.node(with: Cluster.key(2).hash) == id && cluster.state.members[id]?.raft == raft)
        #expect(try cluster.admit(3, name: "gw2") == .refused(.trust(.nameInUse("gw2"))))
        cluster.start(7)
        #expect(cluster.state.desiredRoles[id] == (votes ? .voter : .learner))
        #expect(cluster.state.nextVoter(reachable: [id], allowsTwoVoters: true) == nil)
    }

    @Test func anAnnouncementAdmitsNoOtherAddressAndInterruptsNoRotation() throws {
        var cluster = try Cluster()
        _ = cluster.state.apply(.raiseLevel(.sixth, author: "test", at: cluster.now))
        #expect(cluster.announce(7, name: "gw2", raft: "10.0.0.2:8101") == .applied)
        #expect(try cluster.admit(3, name: "gw2") == .refused(.trust(.nameInUse("gw2"))))
        try cluster.apply(.startRotation)
        #expect(cluster.announce(8, name: "gw8", raft: "10.0.0.8:8101") == .refused(.trust(.rotationInProgress)))
    }

    @Test func onlyANewClusterSecuresItselfAndOnlyWithAllMembers() throws {
        var state = ClusterState()
        func remedy(isNew: Bool, isConnected: Bool = true, version: String = "0.5.0") -> PlaintextRemedy? {
            let releases = MemberReleases([
                .init(name: "gw1", version: "0.5.0"), .init(name: "gw2", version: version, isConnected: isConnected),
            ])
            return PlaintextRemedy(state.trust, isNewCluster: isNew, releases)
        }
        #expect(remedy(isNew: true) == .startRotation)
        #expect(remedy(isNew: true, isConnected: false) == .awaitMembers(["gw2"]))
        #expect(remedy(isNew: true, version: "") == .awaitMembers(["gw2"]))
        #expect(remedy(isNew: false, version: "0.4.0") == .awaitUpgrade)
        #expect(remedy(isNew: false, version: "") == .awaitUpgrade)
        #expect(remedy(isNew: false, isConnected: false) == .askOperator)
        _ = state.apply(.raiseLevel(.third, author: "test", at: .now()))
        _ = state.apply(.changeTrust(TrustChange(.startRotation, author: "test", at: .now())))
        #expect(remedy(isNew: true) == .awaitRotation)
        state = try Cluster().state
        #expect(remedy(isNew: true) == nil && remedy(isNew: false) == nil)
    }

    @Test func aRestoreForgetsAFirstKeyThatWasNeverActive() {
        var state = ReplicatedState()
        _ = state.cluster.apply(.raiseLevel(.third, author: "test", at: .now()))
        _ = state.cluster.apply(.changeSecrets(SecretChange(.introduceKey(7), author: "test", at: .now())))
        #expect(state.cluster.secrets.nextKeyID == 7)
        state.resetForRestore(with: [NodeID(1)])
        #expect(state.cluster.secrets.nextKeyID == nil)
    }

    @Test func theSecondNodeVotesOnlyWithAThirdOrWithHold() throws {
        var cluster = try Cluster()
        let all: Set = [NodeID(2), NodeID(3)]
        for number: UInt8 in [2, 3] { try cluster.admit(number) }
        cluster.start(2)
        #expect(cluster.state.unstartedMembers == [NodeID(3)])
        #expect(cluster.state.nextVoter(reachable: all, allowsTwoVoters: false) == nil)
        #expect(cluster.state.nextVoter(reachable: all, allowsTwoVoters: true) == NodeID(2))
        cluster.start(3)
        #expect(cluster.state.nextVoter(reachable: [NodeID(2)], allowsTwoVoters: false) == nil)
        #expect(cluster.state.nextVoter(reachable: all, allowsTwoVoters: false) == NodeID(2))
    }

    @Test func aRotationTrustsNewKeysBeforeTheyAreUsedAndDropsTheOldOnesLast() throws {
        var cluster = try Cluster()
        let (node, old, new) = (NodeID(1), Cluster.key(1).hash, Cluster.key(9))
        func plan() throws -> NodeTrustPlan {
            try #require(NodeTrustPlan(for: node, in: cluster.state.trust, hasOwnCertificate: true))
        }
        let authority = try ClusterAuthority.generate(sealedWith: cluster.sealingKey)
        try cluster.apply(.startRotation)
        #expect(try cluster.admit(2) == .refused(.trust(.rotationInProgress)))
        try cluster.apply(.rotate(1, .offer(node, new)))
        #expect(try cluster.apply(.rotate(7, .issue(authority, [node: [1]]))) == .unchanged)
        try cluster.apply(.rotate(1, .issue(authority, [node: [1]])))
        #expect(try plan().policy.keys == [node: [old, new.hash]] && plan().newCertificate == nil)
        try cluster.apply(.rotate(1, .confirm(node, .trusting)))
        try cluster.apply(.rotate(1, .end(.trusting)))
        #expect(try cluster.apply(.rotate(1, .end(.trusting))) == .unchanged)
        #expect(try plan().policy.keys == [node: [old, new.hash]] && plan().newCertificate == [1])
        try cluster.apply(.rotate(1, .end(.switching)))
        #expect(
            try plan().policy == PeerPolicy(keys: [node: [new.hash]]) && plan().authorities == authority.certificate)
        #expect(cluster.state.trust.joinTokens.isEmpty)
    }

    @Test func damagedJoinMessagesNeverTrap() throws {
        let cluster = try Cluster()
        let address = SocketAddress("10.0.0.2:8101")!
        let request = JoinRequest(
            key: Cluster.key(2), machine: .init(name: "gw2", raft: address, admin: address, replaces: "gw0"))
        #expect(try JoinRequest(decoding: request.encoded()) == request)
        let responses: [JoinResponse] = [
            .outline(
                ClusterOutline(
                    name: "a", timing: .wan, virtualAddresses: [address.ip], listeners: ["web": 80],
                    members: Array(cluster.state.members.values))),
            .admitted(JoinGrant(id: NodeID(2), certificate: [1], authority: [2], in: cluster.state)),
            .refused("no", isRetryable: true),
        ]
        for response in responses { #expect(try JoinResponse(decoding: response.encoded()) == response) }
        for bytes in [request.encoded()] + responses.map({ $0.encoded() }) {
            for index in bytes.indices {
                #expect((try? JoinResponse(decoding: Array(bytes[..<index]))) == nil)
                for value: UInt8 in [0, 1, 0x80, 0xff] {
                    var damaged = bytes
                    damaged[index] = value
                    _ = (try? JoinRequest(decoding: damaged))?.key.isValid
                    _ = try? JoinResponse(decoding: damaged)
                }
            }
        }
    }
}
