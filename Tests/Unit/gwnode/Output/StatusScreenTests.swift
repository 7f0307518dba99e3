import Admin
import Testing
import gwnode

@Suite struct StatusScreenTests {
    @Test func countsHealthyBackendsAndListsTheOthers() throws {
        var status = try SampleStatus.healthy()
        status.upstreams[0].backends[0].mode = "draining"
        let expected = """
            cluster demo: leader gw1, term 3, quorum, configuration 4
            virtual address 127.0.0.100  held by gw1

            NODE  ROLE      MEMBER  LAG  VERSION  ADMIN
            gw1   leader    voter     0  0.1.0    127.0.0.1:8091
            gw2   follower  voter     2  0.1.0    127.0.0.1:8092
            gw3   follower  voter     0  0.1.0    127.0.0.1:8093

            backends of 1 upstream: 1 up, 1 draining
              app  10.0.0.1:80  draining, 5 active
            --wide shows each backend and all details
            healthy

            """
        #expect(StatusScreen(status, rows: 24, columns: 80).text(coloured: false) == expected)
    }

    @Test(arguments: [(24, 80), (24, 60), (40, 200)])
    func crowdedStatusFitsAndCountsWhatIsOmitted(rows: Int, columns: Int) throws {
        let text = StatusScreen(try crowded(), rows: rows, columns: columns).text(coloured: false)
        let lines = text.split(separator: "\n", omittingEmptySubsequences: false)
        #expect(lines.count < rows && lines.allSatisfy { $0.count <= columns }, "\(text)")
        let problems = lines.count { $0.hasPrefix("degraded: ") }
        let addresses = lines.count { $0.hasPrefix("virtual address ") }
        #expect(text.contains("\nand \(40 - problems) more problems\n"), "\(text)")
        #expect(text.contains("--wide shows \(200 - addresses) more addresses"), "\(text)")
        #expect(text.contains("not held by any node") && text.contains("gw3   unreachable"), "\(text)")
    }

    @Test func wideListsEveryAddress() throws {
        var status = try SampleStatus.healthy()
        status.virtualAddresses = Array(repeating: status.virtualAddresses[0], count: 200)
        let text = ClusterStatusFormatter.text(status, coloured: false, wide: true)
        #expect(text.split(separator: "\n").count { $0.hasPrefix("virtual address ") } == 200)
    }

    private func crowded() throws -> StatusDocument {
        var status = try SampleStatus.degraded()
        var problem = try #require(status.evaluated.problems.first)
        problem.what = String(repeating: "long ", count: 30)
        status.problems = Array(repeating: problem, count: 32)
        status.omittedProblems = 8
        status.upstreams = Array(repeating: status.upstreams[0], count: 500)
        status.virtualAddresses = Array(repeating: status.virtualAddresses[0], count: 200)
        for index in status.virtualAddresses.indices { status.virtualAddresses[index].prefer = "gw\(index)" }
        status.virtualAddresses[199].holder = nil
        return status
    }
}
