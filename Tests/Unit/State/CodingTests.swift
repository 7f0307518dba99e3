import Model
import Posix
import Raft
import State
import Testing
import VirtualIP

private let timestamp = WallTime(millisecondsSince1970: 1_763_000_000_000)
private let backend = BackendKey(upstream: "a", address: SocketAddress("10.0.0.1:80")!)
private let other = BackendKey(upstream: "b", address: SocketAddress("[fd00::1]:80")!)

private let newMember = MemberRecord(
    id: NodeID(4), name: "gw4", raft: "127.0.0.1:8104", admin: "127.0.0.1:8094", version: "")

private let commands: [ClusterStateCommand] = [
    .applyConfiguration(
        ConfigurationChange(
            source: "{ /* caf\u{e9} */ }", backends: [backend, other],
            virtualAddresses: [IPAddress("192.0.2.1")!, IPAddress("2001:db8::1")!], expectedRevision: nil,
            author: "eva", at: timestamp)),
    .applyConfiguration(
        ConfigurationChange(
            source: "{}", backends: [backend, other], virtualAddresses: [], expectedRevision: ConfigurationRevision(1),
            author: "", at: timestamp)),
    .setBackendMode(BackendModeChange(backend: backend, mode: .draining, author: "eva", at: timestamp)),
    .reportHealth(
        HealthReportChange(
            node: NodeID(1),
            changes: [
                .init(backend, HealthVerdict(.down, reason: "status 503")),
                .init(other, HealthVerdict(.up, reason: "connected")),
            ], at: timestamp)),
    .leaderElected(LeaderRecord(node: NodeID(2), term: Term(7), at: timestamp)),
    .virtualAddressesMoved(VirtualAddressHolderRecord(holder: NodeID(2), term: Term(7), at: timestamp)),
    .virtualAddressesMoved(VirtualAddressHolderRecord(holder: nil, term: Term(7), at: timestamp)),
    .describeMember(
        MemberRecord(id: NodeID(2), name: "gw2", raft: "127.0.0.1:8102", admin: "127.0.0.1:8092", version: "1.0"),
        at: timestamp),
    .removeHealthReports(of: [NodeID(3)], at: timestamp),
    .changeMember(MemberChangeCommand(.add(newMember, votes: true), author: "eva", at: timestamp)),
    .changeMember(MemberChangeCommand(.add(newMember, votes: false), author: "eva", at: timestamp)),
    .changeMember(MemberChangeCommand(.promote(NodeID(4)), author: "eva", at: timestamp)),
    .changeMember(MemberChangeCommand(.remove(NodeID(3)), author: "eva", at: timestamp)),
    .changeMember(MemberChangeCommand(.drain(NodeID(3)), author: "eva", at: timestamp)),
    .changeMember(MemberChangeCommand(.undrain(NodeID(3)), author: "eva", at: timestamp)),
    .cleanUpMembers([NodeID(3)], at: timestamp),
    .transferLeadership(LeadershipTransferRequest(to: NodeID(2), author: "eva", at: timestamp)),
    .transferLeadership(LeadershipTransferRequest(to: nil, author: "eva", at: timestamp)),
    .changeLoan(VirtualIPLoanChange(IPAddress("192.0.2.1")!, from: nil, to: .lent(NodeID(3)), term: Term(4))),
    .changeLoan(
        VirtualIPLoanChange(
            IPAddress("2001:db8::1")!,
            from: VirtualIPLoan(NodeID(2), isRecalled: true, allowsLongGrants: true, number: 9),
            to: .short,
            term: Term(4))),
]

private func decodingError(in bytes: [UInt8]) -> BinaryDecodingError? {
    do throws(BinaryDecodingError) {
        _ = try ClusterStateCommand(decoding: bytes)
        return nil
    } catch {
        return error
    }
}

@Suite struct CommandCodingTests {
    @Test(arguments: commands) func roundTrip(command: ClusterStateCommand) throws {
        #expect(try ClusterStateCommand(decoding: command.encoded()) == command)
    }

    @Test(arguments: commands) func rejectsTruncatedOrTrailingBytes(command: ClusterStateCommand) {
        let bytes = command.encoded()
        for count in bytes.indices {
            #expect(decodingError(in: Array(bytes.prefix(count))) == .truncated(offset: count))
        }
        #expect(decodingError(in: bytes + [0]) == .trailingBytes(offset: bytes.count))
    }

    @Test func unknownVersionAndKindAreRefused() {
        #expect(decodingError(in: [99, 1, 0]) == .unknownVersion(99))
        #expect(decodingError(in: [3, 99]) == .invalid(label: "kind of command", offset: 1))
    }

    @Test(arguments: ["x", "\u{e9}", "\u{1f600}"]) func truncatesLongTextsAtCharacterBoundary(piece: String) throws {
        let long = "a" + String(repeating: piece, count: 1000)
        let verdict = HealthVerdict(.down, reason: long)
        #expect(long.hasPrefix(verdict.reason))
        #expect(GatewayLimits.reasonBytes - 3...GatewayLimits.reasonBytes ~= verdict.reason.utf8.count)
        let command = ClusterStateCommand.setBackendMode(
            BackendModeChange(backend: backend, mode: .draining, author: long, at: timestamp))
        #expect(try ClusterStateCommand(decoding: command.encoded()) == command)
    }

    @Test func hugeLengthsAreRefusedBeforeAnythingIsAllocated() {
        let huge: [UInt8] = [3, 7, 0xff, 0xff, 0xff, 0xff]
        #expect(decodingError(in: huge) == .tooMany(label: "nodes", limit: ClusterStateCommand.Limit.nodes, offset: 2))
    }

    @Test(arguments: 0..<200 as Range<UInt64>) func corruptedBytesNeverTrap(seed: UInt64) {
        var random = RandomSource(seed: seed)
        for command in commands {
            var bytes = command.encoded()
            for _ in 0...random.below(3) {
                bytes[Int(random.below(UInt32(bytes.count)))] = UInt8(truncatingIfNeeded: random.next())
            }
            var state = ClusterState()
            if let corrupted = try? ClusterStateCommand(decoding: bytes) { _ = state.apply(corrupted) }
        }
    }
}

@Suite struct SnapshotCodingTests {
    private func state() -> ClusterState {
        var state = ClusterState()
        for command in commands { _ = state.apply(command) }
        return state
    }

    @Test func roundTrip() throws {
        #expect(try ClusterState(decoding: ClusterState().encoded()) == ClusterState())
        #expect(try ClusterState(decoding: state().encoded()) == state())
    }

    @Test func restoredStateBehavesLikeOriginal() throws {
        var original = state()
        var restored = try ClusterState(decoding: original.encoded())
        for command in commands.reversed() { #expect(original.apply(command) == restored.apply(command)) }
        #expect(original == restored)
        #expect(original.encoded() == restored.encoded())
    }

    @Test func rejectsEveryTruncatedSnapshot() {
        let bytes = state().encoded()
        for count in bytes.indices {
            #expect(throws: BinaryDecodingError.truncated(offset: count)) {
                try ClusterState(decoding: Array(bytes.prefix(count)))
            }
        }
        #expect(throws: BinaryDecodingError.unknownVersion(99)) { try ClusterState(decoding: [99]) }
    }

    @Test(arguments: 0..<500 as Range<UInt64>) func corruptedBytesNeverTrap(seed: UInt64) {
        var random = RandomSource(seed: seed)
        var bytes = state().encoded()
        for _ in 0...random.below(4) {
            bytes[Int(random.below(UInt32(bytes.count)))] = UInt8(truncatingIfNeeded: random.next())
        }
        guard var corrupted = try? ClusterState(decoding: bytes) else { return }
        for command in commands { _ = corrupted.apply(command) }
    }
}
