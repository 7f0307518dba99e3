import Admin
import HTTP
import Model
import Posix
import State
import Synchronization
import Testing

@testable import GatewayTestKit

/// Tests of the endpoints for the configuration, its history and edits.
extension AdminServerTests {
    @Test func configurationUpdateHonorsIfMatch() throws {
        let first = try exchange(head("GET /v1/config"))
        #expect(first.contains("ETag: \"1\"\r\n") && first.hasSuffix("// first\n{}"))
        #expect(try put("/v1/config", "{second: 2}", "If-Match: \"1\"").contains("\"revision\" : 2"))
        #expect(try put("/v1/config", "{third: 3}", "If-Match: \"1\"").hasPrefix("HTTP/1.1 412 "))
        #expect(try exchange(head("GET /v1/config")).hasSuffix("{second: 2}"))
        #expect(try put("/v1/config", "{third: 3}").contains("\"revision\" : 3"))
        #expect(try put("/v1/config", "{}", "If-Match: W/\"1\"").hasPrefix("HTTP/1.1 400 "))
        #expect(try put("/v1/config", "{fourth: 4}", "If-Match: \"9\", \"3\"").contains("\"revision\" : 4"))
        #expect(try put("/v1/config", "{fifth: 5}", "If-Match: \"9\", \"3\"").hasPrefix("HTTP/1.1 412 "))
    }

    @Test func unchangedConfigurationCreatesNoRevision() throws {
        let again = try put("/v1/config", "// first\n{}")
        #expect(again.contains("\"revision\" : 1") && again.contains("\"unchanged\" : true"))
        #expect(try put("/v1/config", "// first\n{}", "If-Match: \"2\"").hasPrefix("HTTP/1.1 412 "))
        #expect(!(try put("/v1/config", "{}")).contains("unchanged"))
    }

    @Test func historyRecordsMessageAndAuthor() throws {
        _ = try put("/v1/config?message=release%207%3A%20go", "{}")
        let history = try exchange(head("GET /v1/config/history"))
        #expect(history.contains("\"message\" : \"release 7: go\"") && history.contains("\"author\" : \"127.0.0.1\""))
    }

    /// Each rollback restores an older revision than the previous one, and skips the revisions that rollbacks created.
    @Test func repeatedRollbacksStepFurtherBack() throws {
        for number in 2...4 { _ = try put("/v1/config", "{a: \(number)}") }
        let rollback = try post("/v1/config/rollback", "")
        #expect(rollback.contains("\"restored\" : 3") && rollback.contains("\"revision\" : 5"))
        #expect(try post("/v1/config/rollback", "").contains("\"restored\" : 2"))
        #expect(try post("/v1/config/rollback", "").contains("\"restored\" : 1"))
        #expect(try post("/v1/config/rollback", "").hasPrefix("HTTP/1.1 404 "))
        #expect(try exchange(head("GET /v1/config")).hasSuffix("// first\n{}"))
        #expect(try post("/v1/config/rollback", "{\"revision\": 4}").contains("\"revision\" : 8"))
        #expect(try post("/v1/config/rollback", "{\"revision\": 4}").contains("\"unchanged\" : true"))
        #expect(try post("/v1/config/rollback", "").contains("\"restored\" : 3"))
    }

    @Test func listsDiffsAndRestoresEarlierRevisions() throws {
        #expect(try exchange(head("POST /v1/config/rollback", length: 0)).hasPrefix("HTTP/1.1 404 "))
        _ = try put("/v1/config", "// second\n{}")
        _ = try put("/v1/config", "// third\n{}")
        #expect(try exchange(head("GET /v1/config?revision=1")).hasSuffix("// first\n{}"))
        #expect(try exchange(head("GET /v1/config?revision=9")).contains("use 1 to 3"))
        #expect(try exchange(head("GET /v1/config/diff")).contains("\n-// second\n+// third\n"))
        #expect(try exchange(head("GET /v1/config/diff?from=1&to=2")).contains("\n-// first\n+// second\n"))
        #expect(try exchange(head("GET /v1/config/diff?from=x")).hasPrefix("HTTP/1.1 400 "))

        let rollback = try post("/v1/config/rollback", "")
        #expect(rollback.contains("\"restored\" : 2") && rollback.contains("\"revision\" : 4"))
        #expect(try exchange(head("GET /v1/config")).hasSuffix("// second\n{}"))
        #expect(try post("/v1/config/rollback", "{\"revision\": 1}").contains("\"revision\" : 5"))
        #expect(try post("/v1/config/rollback", "", "If-Match: \"3\"").hasPrefix("HTTP/1.1 412 "))
        #expect(try post("/v1/config/rollback", "{\"revision\": 77}").hasPrefix("HTTP/1.1 404 "))
        #expect(try post("/v1/config/rollback", "{\"revision\": -1}").hasPrefix("HTTP/1.1 400 "))
        let history = try exchange(head("GET /v1/config/history"))
        #expect(history.split(separator: "\"revision\" : ").count == 6 && history.contains("back to 1"))
    }

    /// Every edit reads the current configuration before any other edit has changed it.
    @Test func appliesAllConcurrentEdits() throws {
        _ = try put("/v1/config", "{ upstreams: [{ name: \"app\", backends: [] }] }")
        node.deferredReads.withLock { $0 = [] }
        let handler = AdminHandler(services: node, allowedHosts: [])
        let statuses = Lock<[UInt16]>([])
        for number in 1...100 {
            var request = AdminRequest(
                method: .put, path: ["v1", "upstreams", "app", "backends", "10.0.0.1:\(number)"],
                fields: .init(host: "127.0.0.1"), author: "test")
            request.clientKind = .owner
            handler.handle(request) { response in statuses.withLock { $0.append(response.status) } }
        }
        while true {
            let batch = node.deferredReads.withLock { reads in
                defer { reads = [] }
                return reads ?? []
            }
            if batch.isEmpty { break }
            for complete in batch { complete() }
        }
        #expect(statuses.withLock { $0 } == [UInt16](repeating: 200, count: 100))
        #expect(node.storage.withLock { $0.state.revision } == ConfigurationRevision(102))
    }

    @Test func matchingIfNoneMatchGives304() throws {
        let first = try exchange(head("GET /v1/config", "If-None-Match: \"7\", W/\"1\""))
        #expect(first.hasPrefix("HTTP/1.1 304 ") && first.contains("ETag: \"1\"\r\n") && first.contains("\r\nDate: "))
        #expect(first.hasSuffix("\r\n\r\n") && !first.contains("Content-Length"))
        #expect(try exchange(head("GET /v1/config", "If-None-Match: \"2\"")).hasSuffix("// first\n{}"))
    }
}
