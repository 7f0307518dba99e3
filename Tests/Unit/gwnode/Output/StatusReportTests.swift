import Admin
import FoundationEssentials
import Model
import Node
import Posix
import Testing
import VirtualIP
import gwnode

@Suite struct StatusReportTests {
    @Test func listsProblemsFirstWithin80Columns() throws {
        let expected = """
            degraded: gw3 is unreachable
              the other nodes serve clients; one more failure is an outage; since 2026-11-22
              13:07:05 UTC
            degraded: app 10.0.0.2:80 is down (connect refused)
              1 of 2 backends get its requests; since 2026-11-22 13:07:05 UTC
              $ gwnode backend list

            cluster demo: leader gw1, term 3, quorum, configuration 4
            virtual address 127.0.0.100  held by gw1

            NODE  ROLE         MEMBER  LAG  VERSION  ADMIN
            gw1   leader       voter     0  0.1.0    127.0.0.1:8091
            gw2   follower     voter     2  0.1.0    127.0.0.1:8092
            gw3   unreachable  voter     -  -        127.0.0.1:8093

            UPSTREAM  BACKEND      ACTIVE  MODE      HEALTH  REASON
            app       10.0.0.1:80       5  enabled   up      connected
                      10.0.0.2:80       0  draining  down    connect refused

            2 problems, above

            """
        let text = ClusterStatusFormatter.text(try withProblems(SampleStatus.degraded()), coloured: false)
        #expect(text == expected)
    }

    @Test func truncatesLongNamesUnlessWide() throws {
        var status = try SampleStatus.healthy()
        status.nodes[0].name = String(repeating: "n", count: 64)
        status.upstreams[0].backends[0].reason = String(repeating: "why ", count: 40)
        let text = ClusterStatusFormatter.text(status, coloured: false)
        #expect(text.split(separator: "\n").allSatisfy { $0.count <= 80 }, "\(text)")
        let wide = ClusterStatusFormatter.text(status, coloured: false, wide: true)
        #expect(
            wide.contains("\n" + status.nodes[0].name + " ") && wide.contains(status.upstreams[0].backends[0].reason))
        for title in ["TERM", "COMMIT", "APPLIED", "FENCE", "PID", "RAFT", "ALGORITHM", "WEIGHT"] {
            #expect(wide.contains(title))
        }
        #expect(wide.contains("handed over 7 open connections"))
    }

    private func withProblems(_ status: StatusDocument) -> StatusDocument {
        var status = status
        let time = WallTime(millisecondsSince1970: 1_795_352_825_000)
        status.problems = ClusterProblemEvaluator.problems(of: status, at: time).map(ProblemDocument.init)
        return status
    }

    @Test func anUpgradeIsShownUntilItsWayBackHasEnded() throws {
        var status = try SampleStatus.healthy()
        status.featureLevel = 5
        let line = "\nupgrade: the way back to 0.4.0 is open\n"
        #expect(ClusterStatusFormatter.text(status, coloured: false).contains(line))
        status.featureLevel = 6
        #expect(!ClusterStatusFormatter.text(status, coloured: false).contains("upgrade"))
    }

    @Test func reportsGuardWithDifferentVersion() throws {
        var status = try SampleStatus.healthy()
        status.nodes[0].guard = GuardPIDAndVersion(pid: 4711, version: "0.0.9")
        status.nodes[1].guard = GuardPIDAndVersion(pid: 4712, version: "0.1.0")
        let text = ClusterStatusFormatter.text(status, coloured: false, wide: true)
        #expect(text.contains("\ngw1 still has the guard process of version 0.0.9, pid 4711\n"))
        #expect(!text.contains("4712"))
    }

    @Test func reportsQueuedRequests() throws {
        var status = try SampleStatus.healthy()
        status.upstreams[0].queue = try JSONDecoder().decode(
            StatusDocument.Queue.self,
            from: Data(#"{"waiting":12,"reason":"12 at gw1, where limits.requests (100) is reached"}"#.utf8))
        let text = ClusterStatusFormatter.text(status, coloured: false)
        #expect(
            text.hasSuffix(
                """

                upstream app: 12 requests wait: 12 at gw1, where limits.requests (100) is
                reached

                healthy

                """))
    }

    @Test func colourDoesNotChangeText() throws {
        let status = withProblems(try SampleStatus.degraded())
        var text = ClusterStatusFormatter.text(status, coloured: true)
        #expect(text.contains("\u{1b}[31munreachable\u{1b}[0m"))
        for code in [0, 1, 2, 31, 32] { text.replace("\u{1b}[\(code)m", with: "") }
        #expect(text == ClusterStatusFormatter.text(status, coloured: false))
    }
}

@Suite struct ClusterHealthTests {
    @Test func healthyClusterSucceeds() throws {
        let health = ClusterHealth(try SampleStatus.healthy().evaluated)
        #expect(health.exitCode == .success && health.line == "healthy")
    }

    @Test func eachProblemDegradesHealth() throws {
        #expect(ClusterHealth(try SampleStatus.degraded().evaluated).problems.count == 2)
        #expect(ClusterHealth(try SampleStatus.degraded().evaluated).exitCode == .failure)
    }

    @Test func usesProblemsReportedByNode() throws {
        var status = try SampleStatus.healthy()
        let time = WallTime(millisecondsSince1970: 0)
        for (severity, code) in [
            (ClusterProblem.Severity.warning, ExitCode.success), (.degraded, .failure), (.outage, .failure),
        ] {
            status.problems = [
                ProblemDocument(ClusterProblem("disk", severity, summary: "full", effect: "none", since: time))
            ]
            #expect(ClusterHealth(status).exitCode == code && ClusterHealth(status).line == "full")
        }
    }

    @Test func quorumLossTakesPrecedence() throws {
        var status = try SampleStatus.degraded()
        status.quorum = false
        #expect(ClusterHealth(status).exitCode == .noQuorum)
        #expect(ClusterHealth(status.evaluated).line.hasPrefix("no quorum: cannot reach gw3"))
    }
}
