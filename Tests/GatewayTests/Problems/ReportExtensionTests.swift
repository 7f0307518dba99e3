import Gateway
import Posix
import Raft
import TLS
import Testing
import VirtualIP

@Suite struct ReportExtensionTests {
    private static func problem(
        _ subject: String, _ severity: Problem.Severity, since: Int64, what: String = "it is broken"
    ) -> Problem {
        Problem(
            subject, severity, what: what, effect: "clients wait", command: "gwnode status",
            since: WallTime(millisecondsSince1970: since))
    }

    @Test func whatIsToldArrives() throws {
        var supplement = ReportExtension(pid: 7)
        (supplement.closedPorts, supplement.refusedAddresses) = (2, 300)
        supplement.problems.note(Self.problem("listener web", .outage, since: 5))
        supplement.problems.note(Self.problem("disk", .warning, since: 3))
        #expect(try ReportExtension(decoding: supplement.encoded()) == supplement)
        var resolver = DNSResolver(servers: ResolvConf([SocketAddress("10.0.0.53:53")!]))
        _ = resolver.replaceNames([.host("app.internal"): [DNSEndpoint(SocketAddress("10.0.0.1:0")!)]])
        supplement.names = resolver.records.map { DNSNameReport($0.key, $0.value, at: .zero) }
        #expect(supplement.names.count == 1)
        supplement.cacheSecret = .random()
        (supplement.canHoldAddresses, supplement.hasSkippedChanges) = (false, true)
        supplement.levelCheckpoint = FeatureLevelCheckpoint(level: .second, index: LogIndex(40))
        #expect(try ReportExtension(decoding: supplement.encoded()) == supplement)
    }

    @Test func aNodeThatOnlyLagsHasMissedNoCheckpoint() {
        let checkpoint = FeatureLevelCheckpoint(level: .second, index: LogIndex(40))
        #expect(checkpoint.isMissed(byLevel: .released, applied: LogIndex(40)))
        #expect(!checkpoint.isMissed(byLevel: .released, applied: LogIndex(39)))
        #expect(!checkpoint.isMissed(byLevel: .second, applied: LogIndex(40)))
        #expect(!checkpoint.isMissed(byLevel: .third, applied: LogIndex(90)))
    }

    @Test func aFactOfANewerProgramIsPassedOver() throws {
        let supplement = ReportExtension(pid: 7)
        let unknown: [UInt8] = [0xFF, 0x7F, 3, 0, 0, 0, 1, 2, 3]
        let bytes = supplement.encoded()
        #expect(try ReportExtension(decoding: Array(bytes.prefix(1)) + unknown + bytes.dropFirst()) == supplement)
    }

    @Test func anyCutIsAFaultOrASupplement() {
        var supplement = ReportExtension(pid: 7)
        supplement.problems.note(Self.problem("listener web", .outage, since: 5))
        let bytes = supplement.encoded()
        for end in 0..<bytes.count {
            let cut = try? ReportExtension(decoding: Array(bytes[..<end]))
            #expect(cut != supplement)
        }
    }

    /// The first release decodes every peer message as a migration message, and ignores those with an unknown version.
    @Test func theReleasedProgramIgnoresIt() {
        #expect(throws: BinaryDecodingError.unknownVersion(0xF0)) {
            try MigrationMessage(decoding: ReportExtension(pid: 7).encoded())
        }
    }

    @Test func theWorstComesFirstAndThenTheOldest() {
        var list = ProblemList()
        list.note(Self.problem("a", .warning, since: 1))
        list.note(Self.problem("b", .outage, since: 9))
        list.note(Self.problem("c", .outage, since: 4))
        #expect(list.all.map(\.subject) == ["c", "b", "a"])
        list.note(Self.problem("b", .warning, since: 20, what: "less broken"))
        #expect(list.all.map(\.subject) == ["c", "a", "b"])
        #expect(list.all.last?.since == WallTime(millisecondsSince1970: 9))
        list.settle("c")
        list.replace("a", with: [])
        #expect(list.all.map(\.what) == ["less broken"])
    }

    @Test func theLeastBadOfTooManyAreLeftOut() {
        var list = ProblemList()
        for number in 0..<ProblemList.Limit.problems + 5 {
            list.note(Self.problem("\(number)", .warning, since: Int64(number)))
        }
        list.note(Self.problem("worst", .outage, since: 99))
        #expect(list.all.count == ProblemList.Limit.problems)
        #expect(list.all.first?.subject == "worst")
    }
}
