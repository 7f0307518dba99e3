import Admin
import Configuration
import Glibc
import HTTP
import Model
import Ports
import Posix
import Raft
import State
import Synchronization
import Testing

@testable import GatewayTestKit

/// Tests the admin server over real sockets, with well-behaved and hostile clients.
@Suite final class AdminServerTests {
    let node = FakeNode()
    let server: AdminServer

    init() throws {
        server = try AdminServer(
            .tcp(HostPort(freeAddress())),
            handler: AdminHandler(services: node, allowedHosts: ["gw1.example.org"]))
    }

    deinit { server.stop() }

    func exchange(_ request: String) throws -> String {
        let client = try AdminClient(server.address)
        try client.send(request)
        client.shutdownWrite()
        return try client.receiveAll()
    }

    func head(_ line: String, _ fields: String..., length: Int? = nil) -> String {
        let length = length.map { ["Content-Length: \($0)"] } ?? []
        return (["\(line) HTTP/1.1", "Host: \(server.address)"] + fields + length).joined(separator: "\r\n")
            + "\r\n\r\n"
    }

    func put(_ path: String, _ body: String, _ fields: String...) throws -> String {
        try send("PUT", path, body, fields)
    }

    func post(_ path: String, _ body: String, _ fields: String...) throws -> String {
        try send("POST", path, body, fields)
    }

    func send(_ method: String, _ path: String, _ body: String, _ fields: [String]) throws -> String {
        let extra = fields.map { "\($0)\r\n" }.joined()
        let start = "\(method) \(path) HTTP/1.1\r\nHost: \(server.address)\r\n"
        return try exchange("\(start)\(extra)Content-Length: \(body.utf8.count)\r\n\r\n\(body)")
    }

    @Test(arguments: [
        "/v1/status", "/v1/status?stale", "/v1/status?stale=true", "/v1/health", "/v1/leader", "/v1/members",
        "/v1/node", "/v1/version", "/v1/openapi.json", "/v1/backends", "/v1/upstreams", "/v1/upstreams/app",
        "/v1/config",
        "/v1/config/history", "/v1/events", "/v1/keys", "/v1/snapshot", "/livez", "/readyz", "/metrics",
    ])
    func resourcesSupportGetAndHead(path: String) throws {
        // The GET and HEAD responses may be sent in different seconds.
        func withoutDate(_ response: String) -> String {
            let start = response.firstRange(of: "\r\nDate: ")!.lowerBound
            let end = response.index(start, offsetBy: "xDate: Sun, 06 Nov 1994 08:49:37 GMT".count)
            return String(response[..<start] + response[end...])
        }
        let response = withoutDate(try exchange(head("GET \(path)")))
        #expect(response.hasPrefix("HTTP/1.1 200 OK\r\n"))
        #expect(response.contains("\r\nConnection: keep-alive\r\n"))
        let withoutBody = withoutDate(try exchange(head("HEAD \(path)")))
        #expect(withoutBody == response.prefix(withoutBody.count))
        #expect(withoutBody.hasSuffix("\r\n\r\n"))
    }

    @Test func supportsKeepAliveAndPipelining() throws {
        let responses = try exchange(head("GET /livez") + head("GET /readyz") + head("GET /livez", "Connection: close"))
        #expect(responses.occurrences(of: "HTTP/1.1 200 OK") == 3)
        #expect(responses.contains("Connection: close\r\n"))
    }

    /// After an upgrade the old process may keep client connections for an hour, and the node must be able to restart
    /// meanwhile.
    @Test func oldProcessReleasesAddressAndKeepsServingConnections() throws {
        let client = try AdminClient(server.address)
        try client.send(head("GET /livez"))
        #expect(try client.receiveResponse().contains("200 OK"))
        server.releaseListener()
        var next: AdminServer?
        let deadline = Instant.now() + .seconds(10)
        while next == nil, Instant.now() < deadline {
            next = try? AdminServer(server.endpoint, handler: AdminHandler(services: node, allowedHosts: []))
        }
        #expect(next != nil)
        next?.stop()
        try client.send(head("GET /livez", "Connection: close"))
        #expect(try client.receiveAll().contains("200 OK"))
    }

    @Test func acceptsRequestByteByByte() throws {
        let client = try AdminClient(server.address)
        for character in head("GET /livez", "Connection: close") { try client.send(String(character)) }
        #expect(try client.receiveAll().hasSuffix("live\n"))
    }

    @Test func problemDetailsIncludeCauseHintAndInstance() throws {
        let response = try exchange(head("GET /v1/upstreams/aqp"))
        #expect(response.hasPrefix("HTTP/1.1 404 ") && response.contains("Content-Type: application/problem+json\r\n"))
        for part in [
            #""type" : "about:blank""#, #""title" : "Not Found""#, #""status" : 404"#,
            #""detail" : "there is no upstream aqp""#, #""right" : "did you mean app?""#,
            #""instance" : "/v1/upstreams/aqp""#,
        ] {
            #expect(response.contains(part), "\(part)")
        }
        let wrongMethod = try exchange(head("POST /v1/config"))
        #expect(wrongMethod.contains("\r\nAllow: GET, HEAD, PUT, DELETE\r\n") && wrongMethod.contains("/v1/config"))
        #expect(try exchange(head("GET /v1/status?stale=perhaps")).hasPrefix("HTTP/1.1 400 "))
    }

    @Test func readinessReportsReason() throws {
        node.reasonForNotReady.withLock { $0 = "no leader is known" }
        #expect(try exchange(head("GET /readyz")).contains("no leader is known"))
    }

    @Test func listsEventsAfterSequenceNumber() throws {
        _ = try put("/v1/config", "{}")
        #expect(try exchange(head("GET /v1/events")).contains("\"kind\" : \"configuration-applied\""))
        let rest = try exchange(head("GET /v1/events?after=1"))
        #expect(rest.contains("\"sequence\" : 2") && !rest.contains("\"sequence\" : 1"))
        #expect(rest.contains("\"last\" : 2"))
        #expect(try exchange(head("GET /v1/events?after=now")).hasPrefix("HTTP/1.1 400 "))
    }

    @Test func returnsValidationErrorsWithoutApplying() throws {
        let response = try put("/v1/config?name=my%20gateway.json5", "bad")
        #expect(response.hasPrefix("HTTP/1.1 422 "))
        #expect(response.contains("\"my gateway.json5:1:1: x: bad; good\""))
        #expect(response.contains("Content-Type: application/problem+json\r\n"))
        #expect(try put("/v1/config?validate=only", "bad").hasPrefix("HTTP/1.1 422 "))
        #expect(try put("/v1/config?validate=only", "{}").contains("\"revision\" : null"))
        #expect(try put("/v1/config?validate=perhaps", "{}").hasPrefix("HTTP/1.1 400 "))
        #expect(node.storage.withLock { $0.state.revision.number } == 1)
    }

    @Test func acceptsLargestConfigurationAndServesOthersWhileApplying() throws {
        let size = AdminLimits.maxBodyBytes
        let client = try AdminClient(server.address)
        try client.send(head("PUT /v1/config", "Expect: 100-continue", length: size))
        #expect(try client.receiveResponse() == "HTTP/1.1 100 Continue\r\n\r\n")
        node.deferredCompletions.withLock { $0 = [] }
        try client.send(String(repeating: " ", count: size))
        #expect(try exchange(head("GET /livez")).hasPrefix("HTTP/1.1 200 "))
        while node.deferredCompletions.withLock({ $0?.isEmpty ?? false }) {
            #expect(try exchange(head("GET /livez")).hasPrefix("HTTP/1.1 200 "))
        }
        node.runDeferredCompletions()
        #expect(try client.receiveResponse().contains("\"revision\" : 2"))
        #expect(node.storage.withLock { $0.lastUpload?.files.first?.source.utf8.count } == size)
    }

    @Test func drainWaitsUnlessToldNotTo() throws {
        for query in ["", "&wait=true", "&wait=false"] {
            #expect(try put("/v1/members/2/drain?confirm=true\(query)", "").hasPrefix("HTTP/1.1 202 "))
        }
        #expect(try put("/v1/members/2/drain?wait=1h", "").hasPrefix("HTTP/1.1 400 "))
        let id = NodeID(2)
        #expect(
            node.storage.withLock { $0.memberRequests } == [
                .drainWithoutTimeout(id), .drainWithoutTimeout(id), .drain(id),
            ])
    }

    @Test func onlyChangesThatClientsNoticeNameLaggingNodes() throws {
        node.laggingNodes.withLock { $0 = ["gw2", "gw3"] }
        let changed = try put("/v1/config", "{}")
        #expect(changed.hasPrefix("HTTP/1.1 200 ") && changed.contains("\r\nGwnode-Lagging-Nodes: gw2, gw3\r\n"))
        #expect(!(try put("/v1/keys/color", "red")).contains("Lagging"))
    }

    @Test func passesMembershipRequestsToNode() throws {
        let added = #"{"name": "gw4", "raft": "10.0.0.4:1", "admin": "10.0.0.4:2", "votes": true}"#
        #expect(try put("/v1/members/4", added).hasPrefix("HTTP/1.1 202 "))
        #expect(try put("/v1/members/4/vote", "").hasPrefix("HTTP/1.1 202 "))
        #expect(try exchange(head("DELETE /v1/members/3")).hasPrefix("HTTP/1.1 202 "))
        let record = MemberRecord(id: NodeID(4), name: "gw4", raft: "10.0.0.4:1", admin: "10.0.0.4:2", version: "")
        #expect(
            node.storage.withLock { $0.memberRequests }
                == [.add(record, votes: true), .promote(NodeID(4)), .remove(NodeID(3))])
        let gone = try exchange(head("DELETE /v1/members/9"))
        #expect(gone.hasPrefix("HTTP/1.1 409 ") && !gone.contains("retryable"))
        for (path, body) in [
            ("/v1/members/0", added), ("/v1/members/x", added), ("/v1/members/4", "{}"),
            ("/v1/members/4", added.replacing("gw4", with: "g w")),
            ("/v1/members/4", added.replacing(":2", with: ":1")),
        ] {
            #expect(try put(path, body).hasPrefix("HTTP/1.1 400 "), "\(path) \(body)")
        }
    }

    @Test func leadershipTransferTargetIsOptional() throws {
        func transfer(_ body: String) throws -> String {
            try exchange(head("POST /v1/leader/transfer", length: body.utf8.count) + body)
        }
        #expect(try transfer(#"{"to": 2}"#).hasPrefix("HTTP/1.1 202 "))
        #expect(try transfer("{}").hasPrefix("HTTP/1.1 202 "))
        let unreachable = try transfer(#"{"to": 3}"#)
        #expect(unreachable.hasPrefix("HTTP/1.1 409 ") && unreachable.contains("\"retryable\" : true"))
        #expect(node.storage.withLock { $0.transferTargets } == [NodeID(2), nil, NodeID(3)])
        #expect(try transfer(#"{"to": 0}"#).hasPrefix("HTTP/1.1 400 "))
    }

    @Test func keysAreSetReadListedAndDeleted() throws {
        let set = try put("/v1/keys/deploy/lock", "alice", "If-None-Match: *")
        #expect(set.hasPrefix("HTTP/1.1 200 ") && set.contains("ETag: \"1\"\r\n"))
        #expect(set.hasSuffix("{\"revision\": 1}\n"))
        let conflict = try put("/v1/keys/deploy/lock", "bob", "If-None-Match: *")
        #expect(conflict.hasPrefix("HTTP/1.1 412 ") && conflict.contains("exists, at revision 1"))
        let read = try exchange(head("GET /v1/keys/deploy/lock"))
        #expect(read.hasSuffix("\r\n\r\nalice") && read.contains("ETag: \"1\"\r\n"))
        #expect(try put("/v1/keys/flag", "", "If-Match: *").hasPrefix("HTTP/1.1 412 "))
        #expect(try put("/v1/keys/flag", "").hasSuffix("{\"revision\": 2}\n"))
        let list = try exchange(head("GET /v1/keys?prefix=deploy%2F"))
        #expect(list.contains("\"key\" : \"deploy/lock\"") && !list.contains("\"flag\""))
        #expect(try exchange(head("DELETE /v1/keys/deploy/lock", "If-Match: \"9\"")).hasPrefix("HTTP/1.1 412 "))
        let deleted = try exchange(head("DELETE /v1/keys/deploy/lock", "If-Match: \"1\""))
        #expect(deleted.hasSuffix("{\"revision\": 3}\n") && !deleted.contains("ETag"))
        for line in ["DELETE /v1/keys/deploy/lock", "GET /v1/keys/deploy/lock"] {
            #expect(try exchange(head(line)).hasPrefix("HTTP/1.1 404 "), "\(line)")
        }
    }

    @Test func validatesKeysBeforeProposing() throws {
        let large = String(repeating: "x", count: KeyValueStore.Limit.valueBytes)
        #expect(try put("/v1/keys/k", large).hasPrefix("HTTP/1.1 200 "))
        #expect(try put("/v1/keys/k", large + "x").hasPrefix("HTTP/1.1 413 "))
        for path in ["/v1/keys/a%20b", "/v1/keys/" + String(repeating: "k", count: 129)] {
            #expect(try put(path, "").hasPrefix("HTTP/1.1 400 "), "\(path)")
        }
        for fields in [
            ["If-None-Match: \"1\""], ["If-Match: 1"], ["If-Match: *", "If-None-Match: *"], ["If-Match: \"-1\""],
        ] {
            #expect(try put("/v1/keys/k", "", fields.joined(separator: "\r\n")).hasPrefix("HTTP/1.1 400 "))
        }
        #expect(try put("/v1/keys", "").hasPrefix("HTTP/1.1 405 "))
        #expect(try exchange(head("GET /v1/keys?prefix=%20")).hasPrefix("HTTP/1.1 400 "))
        #expect(node.storage.withLock { $0.keys.revision } == KeyValueRevision(1))
    }

    @Test func backendModesAreSet() throws {
        let path = "/v1/backends/app/10.0.0.1%3A80"
        #expect(try put(path, #"{"mode": "draining"}"#).hasPrefix("HTTP/1.1 409 "), "it is the last backend")
        #expect(try put(path + "?confirm=true", #"{"mode": "draining"}"#).contains("\"mode\" : \"draining\""))
        #expect(node.storage.withLock { $0.modes[FakeNode.backend] } == .draining)
        #expect(try put(path, #"{"mode": "sleeping"}"#).hasPrefix("HTTP/1.1 400 "))
        #expect(try put(path, "[[[[").hasPrefix("HTTP/1.1 400 "))
        #expect(try put("/v1/backends/app/10.0.0.9:80", #"{"mode": "enabled"}"#).hasPrefix("HTTP/1.1 404 "))
        #expect(try put("/v1/backends/app/nowhere", #"{"mode": "enabled"}"#).hasPrefix("HTTP/1.1 400 "))
    }

    /// Each request gets the expected status, and the connection closes without a reset.
    @Test(arguments: [
        ("GET /nothing HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n", 404),
        ("DELETE /v1/status HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n", 405),
        ("TRACE /livez HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n", 405),
        ("GET /livez HTTP/1.1\r\nHost: evil.example\r\n\r\n", 403),
        ("GET /livez HTTP/1.1\r\nHost: gw1.example.org:8091\r\n\r\n", 200),
        ("GET /livez HTTP/1.1\r\nHost: localhost:8091\r\n\r\n", 200),
        ("GET /livez HTTP/1.1\r\nHost: [::1]\r\n\r\n", 200),
        ("GET /livez HTTP/1.1\r\nHost: 127.0.0.1\r\nOrigin: http://evil.example\r\n\r\n", 403),
        ("GET /livez HTTP/1.1\r\nHost: 127.0.0.1\r\nOrigin: http://127.0.0.1\r\n\r\n", 200),
        ("GET /livez HTTP/1.1\r\nHost: 127.0.0.1\r\nOrigin: https://127.0.0.1\r\n\r\n", 200),
        ("GET /livez HTTP/1.1\r\nHost: 127.0.0.1\r\nSec-Fetch-Site: cross-site\r\n\r\n", 403),
        (
            "GET /livez HTTP/1.1\r\nHost: 127.0.0.1\r\nSec-Fetch-Site: same-origin\r\n"
                + "Origin: https://gw.example.org\r\n\r\n", 200
        ),
        ("GET /livez HTTP/1.0\r\n\r\n", 403),
        ("GET /livez HTTP/1.1\r\n\r\n", 400),
        ("GET /livez\r\n\r\n", 400),
        ("GET /%zz HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n", 400),
        ("GET /livez HTTP/3.0\r\nHost: 127.0.0.1\r\n\r\n", 505),
        ("GET /livez HTTP/1.1\r\nHost : 127.0.0.1\r\n\r\n", 400),
        ("PUT /v1/config HTTP/1.1\r\nHost: 127.0.0.1\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n", 411),
        ("PUT /v1/config HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: \(AdminLimits.maxBodyBytes + 1)\r\n\r\n", 413),
        ("PUT /v1/config HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: 99999999999999999999\r\n\r\n", 400),
        ("PUT /v1/config HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: 1\r\n\r\n\u{ff}", 400),
        ("\0\0\0\0\r\n\r\n", 400),
    ])
    func hostileRequests(_ request: String, _ status: Int) throws {
        #expect(try exchange(request).hasPrefix("HTTP/1.1 \(status) "))
    }

    @Test func oversizedHeadIsRefusedEvenWithoutAnEnd() throws {
        let field = "X-Filler: " + String(repeating: "x", count: 1000) + "\r\n"
        let request = "GET /livez HTTP/1.1\r\nHost: 127.0.0.1\r\n" + String(repeating: field, count: 40)
        #expect(try exchange(request).hasPrefix("HTTP/1.1 431 "))
    }

    @Test func idleConnectionsDoNotLockOutOtherClients() throws {
        let established = try AdminClient(server.address)
        try established.send(head("GET /livez"))
        #expect(try established.receiveResponse().hasSuffix("live\n"))
        var idle: [AdminClient] = []
        for _ in 0..<(2 * AdminLimits.maxConnections) { idle.append(try AdminClient(server.address)) }
        #expect(try exchange(head("GET /livez", "Connection: close")).hasSuffix("live\n"))
        try established.send(head("GET /livez"))
        #expect(try established.receiveResponse().hasSuffix("live\n"))
    }

    @Test func rejectsForbiddenRequestBeforeReadingBody() throws {
        let client = try AdminClient(server.address)
        try client.send("PUT /v1/config HTTP/1.1\r\nHost: evil.example\r\nContent-Length: 1000000\r\n\r\n")
        let response = try client.receiveAll()
        #expect(response.hasPrefix("HTTP/1.1 403 ") && response.contains("Connection: close\r\n"))
        #expect(response.contains("/v1/config"))
    }

    @Test func remoteAddressesNeedAToken() {
        let handler = AdminHandler(services: node, allowedHosts: [])
        #expect(throws: AdminServerError.reachableFromOutside(.tcp(HostPort(host: "0.0.0.0", port: 0)))) {
            try AdminServer(.tcp(HostPort(host: "0.0.0.0", port: 0)), handler: handler)
        }
    }
}

extension String {
    fileprivate func occurrences(of part: String) -> Int { ranges(of: part).count }
}
