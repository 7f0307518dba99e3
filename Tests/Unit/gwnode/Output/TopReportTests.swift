import Admin
import FoundationEssentials
import Testing
import gwnode

@Suite struct TopReportTests {
    private static func live() throws -> LiveDocument {
        func rates(_ requests: Double, errors: Double = 0, p99: String = "12.5") -> String {
            """
            {"requestsPerSecond":\(requests),"errorsPerSecond":\(errors),"retriesPerSecond":0,"p50Milliseconds":0.26,
             "p90Milliseconds":1,"p99Milliseconds":\(p99)}
            """
        }
        func node(_ id: Int, known: Bool, _ upstreams: String) -> String {
            """
            {"id":\(id),"name":"gw\(id)","known":\(known),"rates":\(rates(600, errors: 2)),"activeRequests":3,
             "clientConnections":40,"receivedBytesPerSecond":10,"sentBytesPerSecond":2500,"upstreams":[\(upstreams)]}
            """
        }
        let text = """
            {"at":"2026-11-22T13:07:05.123Z","total":\(rates(1234.6, errors: 2)),"routes":[],"limits":[],
             "nodes":[\(node(1, known: true, "{\"name\":\"app\",\"rates\":\(rates(600))}")),\(node(2, known: false, ""))],
             "upstreams":[{"name":"app","rates":\(rates(12.34, p99: "2500"))},
                          {"name":"idle","rates":\(rates(0, p99: "null"))}]}
            """
        return try JSONDecoder().decode(LiveDocument.self, from: Data(text.utf8))
    }

    @Test func showsRatesByNodeAndUpstream() throws {
        let lines = TopScreenFormatter.lines(try Self.live(), coloured: false)
        #expect(
            lines == [
                "gwnode top, 2026-11-22T13:07:05.123Z",
                "",
                "NODE    REQ/S  4XX/S  5XX/S     P50     P99  ACTIVE  CLIENTS  SENT/S",
                "all      1235      0      2  0.26ms  12.5ms       6       80     5kB",
                "gw1       600      0      2  0.26ms  12.5ms       3       40   2.5kB",
                "gw2   no data                                                       ",
                "",
                "UPSTREAM  REQ/S  4XX/S  5XX/S  RETRIES/S     P50  P90   P99",
                "app        12.3      0      0          0  0.26ms  1ms  2.5s",
                "idle          0      0      0          0  0.26ms  1ms     -",
            ])
    }

    @Test func longTablesAndNamesHideNothing() throws {
        var live = try Self.live()
        live.routes = (0..<24).map {
            .init(
                name: "\($0)" + String(repeating: "x", count: 90), requestsPerSecond: 120, errorsPerSecond: 0.5,
                meanMilliseconds: 4.25, clientErrorsPerSecond: 7)
        }
        let reasons = #"[{"reason":"rate-limited","kind":"refused","text":"","perSecond":41,"route":"api"}]"#
        live.reasons = try JSONDecoder().decode([LiveDocument.Reason].self, from: Data(reasons.utf8))
        let lines = TopScreenFormatter.lines(live, coloured: false, rows: 24, columns: 80)
        #expect(lines.count == 24 && lines.allSatisfy { $0.count <= 80 })
        #expect(lines.contains("rate-limited  refused     41  api"))
        #expect(lines.contains { $0.hasPrefix("ROUTE (9 of 24)") })
        #expect(lines.count { $0.hasSuffix("…    120      7    0.5  4.25ms") } == 9)
        #expect(lines.last?.hasPrefix("idle") == true)
    }

    @Test(arguments: [(3, 20), (1, 1), (100, 60)])
    func fitsTerminalSize(rows: Int, columns: Int) throws {
        for coloured in [false, true] {
            let lines = TopScreenFormatter.lines(try Self.live(), coloured: coloured, rows: rows, columns: columns)
            #expect(lines.count <= rows)
            for line in lines {
                #expect(Self.withoutColours(line).count <= columns)
                #expect(!coloured || line.occurrenceCount("\u{1b}[") % 2 == 0, "every colour ends: \(line)")
            }
        }
    }

    @Test func colourDoesNotChangeText() throws {
        let coloured = TopScreenFormatter.lines(try Self.live(), coloured: true)
        #expect(coloured.map(Self.withoutColours) == TopScreenFormatter.lines(try Self.live(), coloured: false))
        #expect(coloured[3].contains("\u{1b}[31m2"), "errors are red")
    }

    private static func withoutColours(_ line: String) -> String {
        line.replacing(/\u{1b}\[[0-9]*m/, with: "")
    }
}

extension String {
    fileprivate func occurrenceCount(_ substring: String) -> Int { ranges(of: substring).count }
}
