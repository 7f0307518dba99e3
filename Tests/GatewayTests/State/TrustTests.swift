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

        mutating func start(_ id: UInt64) {
            var record = state.members[NodeID(id)]!
            record.version = "1"
            _ = state.apply(.describeMember(record, at: now))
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
