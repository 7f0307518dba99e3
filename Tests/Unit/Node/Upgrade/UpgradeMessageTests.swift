import Control
import HTTP
import Model
import Node
import Posix
import Raft
import Testing
import VirtualIP

@Suite struct UpgradeMessageTests {
    private static let leaderState = RaftResumeState.LeaderResumeState(
        heartbeatRound: 77, claimableFrom: Instant(nanoseconds: 5), longLeaseSentAt: Instant(nanoseconds: 9),
        granted: [NodeID(2), NodeID(3)])
    private static let resumeState = RaftResumeState(
        term: Term(4), last: LogPosition(term: Term(3), index: LogIndex(12)), commit: LogIndex(11),
        releasedThrough: Term(2), leaderState: leaderState, boot: 1 << 60,
        lastHeartbeat: HeartbeatStamp(round: 8, sentAt: Instant(nanoseconds: 3)),
        borrowed: LoansFromLeader(
            grant: LoanGrantID(term: Term(4), round: 8),
            resources: [LendableResourceID(high: 1, low: 2), LendableResourceID(high: 3, low: 4)],
            validUntil: Instant(nanoseconds: 99)))

    private static let guardSnapshot = VirtualIPGuardUpgradeState(
        sequence: 9, state: MessageFromVirtualIPGuard.State(sequence: 8, fence: .kernel, held: [], holdsUntil: .zero),
        identity: GuardPIDAndVersion(pid: 4712, version: "1.1"))

    private static let messages: [UpgradeMessage] = [
        .cutoffChannel, .grants([IPAddress("2001:db8::1")!: .zero + .seconds(7)]),
        .connectionChannel,
        .admissions([[1, 2], [3]]), .endedAdmissions([[3]], rulesVersion: 7),
        .cutoffs([
            BackendKey(upstream: "db", address: SocketAddress("10.0.0.1:5432")!): .init(
                time: .distantFuture, includesWebSockets: true)
        ]),
        .hello(pid: 4711), .prepared(version: "1.2"), .refused("why"), .consensusStarted, .serving, .stable,
        .offer(offer()), .listeners(SocketAddress("[2001:db8::1]:443")!),
        .state(UpgradeResumeState(continuation: resumeState, hadQuorum: true, hasNoticeSocket: true, guardWatch: nil)),
        .state(UpgradeResumeState(continuation: nil, hadQuorum: false, hasNoticeSocket: false, guardWatch: nil)),
        .state(
            UpgradeResumeState(continuation: nil, hadQuorum: false, hasNoticeSocket: false, guardWatch: guardSnapshot)),
        .connections(unread: [[], [1, 2, 3]]),
    ]

    private static func offer(
        name: String = "gw1", workers: Int = 2, guardVersion: UInt8 = MessageToVirtualIPGuard.version,
        data: String = "/d"
    ) -> UpgradeOffer {
        let peer = NodeConfiguration.Peer(
            id: NodeID(1), name: name, raft: HostPort(host: "127.0.0.1", port: 1),
            admin: .tcp(HostPort(host: "h", port: 2)))
        let node = NodeConfiguration(
            cluster: "c", node: .init(id: NodeID(1), name: name), dataDirectory: data, admin: peer.admin, peers: [peer])
        return UpgradeOffer(node, workers: workers, guardVersion: guardVersion)
    }

    @Test(arguments: messages) func roundTrip(message: UpgradeMessage) throws {
        #expect(try UpgradeMessage(decoding: message.encoded()) == message)
    }

    @Test(arguments: messages) func rejectsTruncatedOrMalformedMessages(message: UpgradeMessage) {
        let bytes = message.encoded()
        for count in 0..<bytes.count {
            #expect(throws: BinaryDecodingError.self) { try UpgradeMessage(decoding: Array(bytes[..<count])) }
        }
        #expect(throws: BinaryDecodingError.self) { try UpgradeMessage(decoding: bytes + [0]) }
        #expect(throws: BinaryDecodingError.self) { try UpgradeMessage(decoding: [200] + bytes.dropFirst()) }
    }

    @Test func spellsProvidersAsReleasedVersionsDo() {
        func text(_ provider: VirtualIPProviderSettings) -> String? {
            var node = NodeConfiguration(
                cluster: "c", node: .init(id: NodeID(1), name: "a"), dataDirectory: "/d",
                admin: .tcp(HostPort(host: "h", port: 2)), peers: [])
            node.virtualAddress = provider
            return UpgradeOffer(node, workers: 1, guardVersion: 0).fixedSettings.last?.value
        }
        let hook = VirtualIPHookSettings(
            command: "/x", limits: .init(timeout: .seconds(10), statusInterval: .seconds(5)))
        #expect(text(.netlink(interface: "eth0")) == #"netlink(interface: "eth0")"#)
        #expect(
            text(.exec(hook)) == #"exec(VirtualIP.AddressHook(command: "/x", limits: VirtualIP.HookSequence.Limits("#
                + "timeout: 10.0s, statusInterval: 5.0s, releaseRetry: 1.0s)))")
    }

    @Test func rejectsIncompatibleOfferAndNamesSetting() {
        #expect(Self.offer().incompatibility(for: Self.offer()) == nil)
        #expect(Self.offer().incompatibility(for: Self.offer(name: "other", workers: 3)) == nil)
        #expect(Self.offer().incompatibility(for: Self.offer(data: "/elsewhere"))?.contains("dataDirectory") == true)
        #expect(Self.offer().incompatibility(for: Self.offer(workers: 1))?.contains("workers") == true)
        let newer = Self.offer(guardVersion: MessageToVirtualIPGuard.version + 1)
        #expect(newer.incompatibility(for: Self.offer())?.contains("guard") == true)
        #expect(Self.offer(guardVersion: 0).incompatibility(for: Self.offer()) == nil)
    }
}
