import Admin
import Control
import Model
import Posix
import Raft
import State
import TLS
import Testing
import VirtualIP

@Suite struct NodeVitalsTests {
    private static func problem(
        _ subject: String, _ severity: ClusterProblem.Severity, since: Int64, summary: String = "it is broken"
    ) -> ClusterProblem {
        ClusterProblem(
            subject, severity, summary: summary, effect: "clients wait", command: "gwnode status",
            since: WallTime(millisecondsSince1970: since))
    }

    @Test func roundTrip() throws {
        var vitals = NodeVitals(pid: 7)
        let service = SocketAddress("192.0.2.10:80")!
        vitals.impairments = NodeImpairments(
            NodeCondition.allCases.map { NodeImpairment($0, count: 300, addresses: [service.ip], command: "ip link") })
        vitals.portProbes.targets = [.init(service: service, ownAddress: nil, isListening: true)]
        vitals.portProbes.results = [
            .init(node: NodeID(2), service: service, streak: ProbeStreak(hasPassed: false, after: nil))
        ]
        vitals.networksWithRouter = [service.ip]
        vitals.fileDigests = FileDigests((0..<100).map { ("/etc/\($0).pem", [[1]]) })
        vitals.problems.record(Self.problem("listener web", .outage, since: 5))
        vitals.problems.record(Self.problem("disk", .warning, since: 3))
        #expect(try NodeVitals(decoding: vitals.encoded()) == vitals)
        var resolver = DNSResolver(servers: ResolvConf([SocketAddress("10.0.0.53:53")!]))
        _ = resolver.replaceNames([.host("app.internal"): [DNSEndpoint(SocketAddress("10.0.0.1:0")!)]])
        vitals.dnsReports = resolver.records.map { DNSResolutionStatus($0.key, $0.value, at: .zero) }
        #expect(vitals.dnsReports.count == 1)
        vitals.cacheSecret = .random()
        vitals.canHoldAddresses = false
        vitals.failedTransfers = 2
        (vitals.upstreamsUnreachedSinceStart, vitals.isUpgrading) = (["app", "api"], true)
        #expect(try NodeVitals(decoding: vitals.encoded()) == vitals)
    }

    @Test func skipsUnknownAttributes() throws {
        let vitals = NodeVitals(pid: 7)
        let unknown: [UInt8] = [0xFF, 0x7F, 3, 0, 0, 0, 1, 2, 3]
        let bytes = vitals.encoded()
        #expect(
            try NodeVitals(decoding: Array(bytes.prefix(1)) + unknown + bytes.dropFirst()) == vitals)
    }

    @Test func truncatedBytesNeverDecodeToOriginal() {
        var vitals = NodeVitals(pid: 7)
        vitals.problems.record(Self.problem("listener web", .outage, since: 5))
        let bytes = vitals.encoded()
        for end in 0..<bytes.count {
            let truncated = try? NodeVitals(decoding: Array(bytes[..<end]))
            #expect(truncated != vitals)
        }
    }

    @Test func sortsProblemsBySeverityThenAge() {
        var list = ClusterProblemList()
        list.record(Self.problem("a", .warning, since: 1))
        list.record(Self.problem("b", .outage, since: 9))
        list.record(Self.problem("c", .outage, since: 4))
        #expect(list.all.map(\.subject) == ["c", "b", "a"])
        list.record(Self.problem("b", .warning, since: 20, summary: "less broken"))
        #expect(list.all.map(\.subject) == ["c", "a", "b"])
        #expect(list.all.last?.since == WallTime(millisecondsSince1970: 9))
        list.resolve("c")
        list.replace("a", with: [])
        #expect(list.all.map(\.summary) == ["less broken"])
    }

    @Test func dropsLeastSevereProblemsOverLimit() {
        var list = ClusterProblemList()
        for number in 0..<ClusterProblemList.Limit.problems + 5 {
            list.record(Self.problem("\(number)", .warning, since: Int64(number)))
        }
        list.record(Self.problem("worst", .outage, since: 99))
        #expect(list.all.count == ClusterProblemList.Limit.problems)
        #expect(list.all.first?.subject == "worst")
    }
}
