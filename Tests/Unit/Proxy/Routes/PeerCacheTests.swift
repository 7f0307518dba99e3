import CLinux
import Glibc
import HTTP
import Model
import Ports
import Posix
import Proxy
import Raft
import Synchronization
import TLS
import Testing

@testable import GatewayTestKit

/// Nodes that fetch cached responses from each other, each with a real worker.
@Suite struct PeerCacheTests {
    /// The port on which peers reach a node. Like the Raft transport, it hands non-consensus connections to the worker
    /// pool.
    final class PeerPort: Sendable {
        private let acceptor: Acceptor
        private let isOpen: Lock<Bool>

        init(to pool: WorkerPool, isOpen: Bool) throws {
            acceptor = try Acceptor()
            self.isOpen = Lock(isOpen)
            try acceptor.serve { [self] connection in
                sleep(until: .distantFuture, checkingEvery: .milliseconds(1)) { self.isOpen.withLock { $0 } }
                var preamble = [UInt8](repeating: 0, count: NonRaftConnectionPreface.byteCount)
                _ = recv(connection, &preamble, preamble.count, Int32(MSG_WAITALL))
                _ = fcntl(connection, F_SETFL, O_NONBLOCK)
                pool.servePeer(on: connection, listener: NonRaftConnectionPreface.tag(in: preamble) ?? 0)
            }
        }

        var address: SocketAddress { acceptor.address }

        func open() { isOpen.withLock { $0 = true } }

        func close() {
            open()
            acceptor.stop()
        }
    }

    final class Node {
        let gateway: TestGateway
        let peerPort: PeerPort
        private let secret = PreSharedKey.random()
        private let configuration: GatewayConfiguration

        /// - Parameter peerTimeout: How long to wait for a peer to start its response.
        init(
            _ configuration: GatewayConfiguration, peerTimeout: Nanoseconds = .seconds(20), isOpen: Bool = true,
            handshakeTimeout: Nanoseconds = .seconds(60)
        ) throws {
            self.configuration = configuration
            let options = DataPlaneOptions(
                limits: TestGateway.limits,
                timings: DataPlaneTimings(
                    peerFirstResponse: peerTimeout, peerIdle: .seconds(20), peerHandshake: handshakeTimeout),
                peerCacheServer: try TLSServerContext(secret))
            gateway = try TestGateway(configuration, options: options, pki: nil, listener: "web")
            peerPort = try PeerPort(to: gateway.pool, isOpen: isOpen)
        }

        deinit { peerPort.close() }

        func client() throws -> TLSClientContext { try TLSClientContext(secret) }

        /// Makes this node `localID` in a cluster whose only other member is `other`, with the ID `id`.
        func addPeer(_ other: Node, id: UInt64 = 2, localID: UInt64 = 1) throws {
            try setPeers([id: other], localID: localID)
        }

        func setPeers(_ nodes: [UInt64: Node], localID: UInt64) throws {
            let members = try nodes.filter { $0.key != localID }.map {
                CachePeers.Member(id: $0.key, address: $0.value.peerPort.address, tlsClient: try $0.value.client())
            }
            gateway.publish(configuration, cacheNodes: CachePeers(localID: localID, members: members))
            #expect(gateway.wait { gateway.pool.oldestAdoptedGeneration == gateway.publishedGeneration })
        }

        func purge(_ selector: CachePurgeSelector = .path("/", host: nil)) {
            let (cache, count) = (gateway.pool.cache, gateway.pool.cache.appliedPurgeCount + 1)
            cache.schedulePurges([selector], count: count)
            #expect(gateway.wait { cache.appliedPurgeCount == count })
        }

        var statistics: ProxyStatistics { gateway.pool.statistics }
    }

    private static let paths = (0..<40).map { "/page/\($0)" }

    /// A backend whose response body is the sequence number of the request.
    private static func countingBackend(_ fields: String = "Cache-Control: max-age=60\r\n") throws -> TestBackend {
        let count = Lock(0)
        return try TestBackend(responding: { _ in
            let number = count.withLock { count in
                count += 1
                return "\(count)"
            }
            return "HTTP/1.1 200 OK\r\n\(fields)Content-Length: \(number.utf8.count)\r\n\r\n\(number)"
        })
    }

    private static func configuration(
        _ backend: TestBackend, _ change: (inout RouteBehavior) -> Void = { _ in }
    ) -> GatewayConfiguration {
        var configuration = TestGateway.configuration([backend.address])
        configuration.routes[0].behavior.cache = CachePolicy()
        change(&configuration.routes[0].behavior)
        return configuration
    }

    private static func isFromPeer(_ response: TestSocket.Message) -> Bool {
        response["Cache-Status"]?.hasSuffix("; detail=other-node") == true
    }

    /// Returns two nodes that have both cached all paths and then purged them.
    private static func afterPurge(
        _ configuration: GatewayConfiguration, _ backend: TestBackend, isPurgedOnBoth: Bool = true
    ) throws -> (one: Node, two: Node) {
        let (one, two) = try (Node(configuration), Node(configuration))
        try one.addPeer(two)
        for node in [one, two] {
            let client = try node.gateway.connect()
            for path in paths { #expect(try client.get(path).status == 200) }
        }
        #expect(backend.requests.count == 2 * paths.count, "no node knows what it has not had")
        one.purge()
        if isPurgedOnBoth { two.purge() }
        return (one, two)
    }

    @Test func ownerFetchesOnBehalfOfPeers() throws {
        let backend = try Self.countingBackend("Cache-Control: max-age=60\r\nCache-Tag: news\r\nSet-X: 1\r\n")
        let configuration = Self.configuration(backend) { behavior in
            behavior.responseHeaders = HeaderEdits(add: [.line("X-Added", "1")])
        }
        let (one, two) = try Self.afterPurge(configuration, backend)
        var (client, peerFetches) = (try one.gateway.connect(), 0)
        for path in Self.paths {
            let response = try client.get(path)
            #expect(response.status == 200 && Int(response.text)! > 2 * Self.paths.count)
            #expect(response.all("X-Added") == ["1"] && response.all("Cache-Status").count == 1)
            if Self.isFromPeer(response) { peerFetches += 1 }
        }
        #expect(0 < peerFetches && peerFetches < Self.paths.count)
        #expect(backend.requests.count == 3 * Self.paths.count)
        client = try two.gateway.connect()
        for path in Self.paths { #expect(try client.get(path).status == 200) }
        #expect(backend.requests.count == 4 * Self.paths.count - peerFetches)
        #expect(one.statistics.peerFetchesSucceeded == UInt64(peerFetches) && one.statistics.peerFetchesFailed == 0)
        // Peer fetches do not count as client requests.
        #expect(two.statistics.requests == UInt64(2 * Self.paths.count))
        let label = configuration.routes[0].label
        #expect(two.gateway.wait { two.gateway.stats(route: label).requestCount == two.statistics.requests })
        #expect(backend.requests.allSatisfy { $0["X-Forwarded-Proto"] == "http" && $0["Gwnode-Cache"] == nil })
        #expect(backend.requests.allSatisfy { $0["X-Forwarded-For"]?.hasPrefix("127.0.0.1") == true })
        // The cache tags were transferred with the responses.
        one.gateway.pool.cache.purge(.tag("news"))
        #expect(one.statistics.cachedResponses == 0)
    }

    @Test(arguments: [
        (
            ClientAddressField.xForwardedFor,
            "X-Forwarded-For: 10.9.9.9, 10.0.0.1\r\nX-Forwarded-Host: a\r\nX-Forwarded-Port: 8\r\n"
        ),
        (.xForwardedFor, "X-Forwarded-Proto: https\r\nForwarded: for=x\r\n"),
        (.xForwardedFor, "X-Original-URL: /kept\r\nX-Rewrite-URL: /removed\r\n"),
        (.forwarded, "Forwarded: for=10.0.0.1;host=a;proto=https\r\n"),
    ])
    func ownerForwardsTrustedProxyHeadersToBackend(field: ClientAddressField, fields: String) throws {
        let backend = try TestBackend(responding: { request in
            let page = "\(request.fields.filter { !$0.hasPrefix("X-Request-Id") }.sorted())"
            return "HTTP/1.1 200 OK\r\nCache-Control: max-age=60\r\nContent-Length: \(page.utf8.count)\r\n\r\n\(page)"
        })
        var configuration = Self.configuration(backend) { behavior in
            behavior.requestHeaders = HeaderEdits(set: [.line("X-Seen", "{scheme} {client}")], keep: ["X-Original-URL"])
        }
        configuration.clients = ClientPolicy(
            proxies: TrustedProxies([IPNetwork(IPAddress("127.0.0.0")!, prefixLength: 8)!], field: field))
        let (one, two) = try (Node(configuration), Node(configuration))
        try one.addPeer(two)
        let client = try one.gateway.connect()
        let direct = try Self.paths.map { try client.get($0, fields: fields).text }
        for node in [one, two] { node.purge() }
        #expect(try Self.paths.map { try client.get($0, fields: fields).text } == direct)
        #expect(one.statistics.peerFetchesSucceeded > 0 && one.statistics.peerFetchesFailed == 0)
    }

    @Test func doesNotServeRangesFromResponseCompressedByOwner() throws {
        let backend = try Self.countingBackend(
            "Cache-Control: max-age=60\r\nContent-Type: text/plain\r\nETag: \"a\"\r\n")
        let configuration = Self.configuration(backend) { $0.compression = CompressionPolicy(minimumBytes: 1) }
        let (one, two) = try Self.afterPurge(configuration, backend)
        let client = try one.gateway.connect()
        for path in Self.paths {
            let complete = try client.get(path, fields: "Accept-Encoding: gzip\r\n")
            #expect(complete.all("Content-Encoding") == ["gzip"] && complete.all("Vary") == ["Accept-Encoding"])
            #expect(complete.all("ETag") == ["\"a-gw-gzip\""] && complete["Gwnode-Cache"] == nil)
            let range = try client.get(path, fields: "Accept-Encoding: gzip\r\nRange: bytes=0-0\r\n")
            #expect(range["Content-Encoding"] == nil)
        }
        #expect(one.statistics.peerFetchesSucceeded > 0 && two.statistics.cachedResponses > 0)
    }

    /// RFC 5861 section 3.
    @Test func revalidatesStaleResponseInTheBackground() throws {
        let backend = try TestBackend { socket, backend in
            while true {
                let request = try socket.readMessage()
                backend.record(request)
                let isFirst = request["If-None-Match"] == nil
                guard isFirst || backend.waitForRelease() else { return }
                let control = "Cache-Control: max-age=\(isFirst ? 1 : 600), stale-while-revalidate=600\r\nETag: \"a\""
                try socket.send("HTTP/1.1 200 OK\r\n\(control)\r\nContent-Length: 3\r\n\r\n\(isFirst ? "old" : "new")")
            }
        }
        let node = try Node(Self.configuration(backend))
        let client = try node.gateway.connect()
        try node.gateway.poll {
            let text = try client.get().text
            try #require(text == "old")
            return backend.requests.count >= 2
        }
        backend.release()
        try node.gateway.poll { try client.get().text != "old" }
        #expect(try client.get()["Cache-Status"]?.hasPrefix("gwnode; hit") == true)
        #expect(try !Self.isFromPeer(client.get()) && backend.requests.count == 2)
        #expect(node.statistics.peerFetchesSucceeded == 0 && node.statistics.peerFetchesFailed == 0)
    }

    @Test func peerDoesNotSupplyInvalidatedResponse() throws {
        let backend = try Self.countingBackend("Cache-Control: max-age=600\r\nVary: X-A\r\n")
        let configuration = Self.configuration(backend)
        let (one, two) = try (Node(configuration), Node(configuration))
        try one.addPeer(two)
        let (client, other) = try (one.gateway.connect(), two.gateway.connect())
        for path in Self.paths {
            _ = try (client.get(path), other.get(path, fields: "X-A: 1\r\n"))
            try client.send("DELETE \(path) HTTP/1.1\r\nHost: test\r\n\r\n")
            let change = try #require(Int(client.readMessage().text))
            for fields in ["", "X-A: 1\r\n"] { #expect(try Int(client.get(path, fields: fields).text)! > change) }
        }
    }

    @Test func routeCanDisablePeerFetches() throws {
        let backend = try Self.countingBackend()
        let configuration = Self.configuration(backend) { $0.cache = CachePolicy(allowsPeerFetch: false) }
        let (one, two) = try Self.afterPurge(configuration, backend)
        let client = try one.gateway.connect()
        for path in Self.paths { #expect(try !Self.isFromPeer(client.get(path))) }
        #expect(two.statistics.cachedResponses == 0)
    }

    @Test func rejectsPeerResponseFetchedBeforeAPurge() throws {
        let backend = try Self.countingBackend()
        let (one, two) = try Self.afterPurge(Self.configuration(backend), backend, isPurgedOnBoth: false)
        let client = try one.gateway.connect()
        for path in Self.paths { #expect(try Int(client.get(path).text)! > 2 * Self.paths.count) }
        #expect(one.statistics.peerFetchesSucceeded == 0 && one.statistics.peerFetchesFailed > 0)
        #expect(two.statistics.cachedResponses == Self.paths.count)
    }

    @Test func errorPagesApplyToResponsesFetchedByOwner() throws {
        let numbers = CacheFlowTests.RequestCounter()
        let backend = try TestBackend(responding: { _ in
            let status = numbers.next() <= 2 * Self.paths.count ? "200 OK" : "404 Not Found"
            return "HTTP/1.1 \(status)\r\nCache-Control: max-age=60\r\nContent-Length: 5\r\n\r\ntrace"
        })
        let page = ErrorPage(statuses: 404...404, body: Template("gone"), replacesBackendErrors: true)
        let (one, two) = try Self.afterPurge(Self.configuration(backend) { $0.errors = [page] }, backend)
        for node in [one, two] {
            let client = try node.gateway.connect()
            for path in Self.paths { #expect(try client.get(path).text == "gone") }
        }
    }

    @Test func credentialsAndCookiesAreNotSentToPeers() throws {
        let backend = try Self.countingBackend("Cache-Control: public, max-age=60\r\n")
        let configuration = Self.configuration(backend) { $0.cache = CachePolicy(ignoreCookies: .all) }
        let (one, two) = try Self.afterPurge(configuration, backend)
        let client = try one.gateway.connect()
        for path in Self.paths.prefix(20) {
            #expect(try !Self.isFromPeer(client.get(path, fields: "Authorization: Basic YTph\r\n")))
        }
        #expect(one.statistics.peerFetchesSucceeded == 0 && one.statistics.peerFetchesFailed == 0)
        let before = backend.requests.count
        for path in Self.paths.suffix(20) {
            let isFromPeer = Self.isFromPeer(try client.get(path, fields: "Cookie: a=1\r\n"))
            #expect((backend.requests.last?["Cookie"] == nil) == isFromPeer)
        }
        #expect(one.statistics.peerFetchesSucceeded > 0 && backend.requests.count == before + 20)
        #expect(two.statistics.cachedResponses == Int(one.statistics.peerFetchesSucceeded))
    }

    /// Each node treats the other as the owner, and both have started to wait before either port opens.
    @Test func mutualPeerFetchesDoNotDeadlock() throws {
        let backend = try Self.countingBackend()
        let configuration = Self.configuration(backend)
        let nodes = [try Node(configuration, isOpen: false), try Node(configuration, isOpen: false)]
        for node in nodes {
            let client = try node.gateway.connect()
            for path in Self.paths { #expect(try client.get(path).status == 200) }
            node.purge()
        }
        try nodes[0].addPeer(nodes[1])
        try nodes[1].addPeer(nodes[0])
        let clients = try nodes.flatMap { node in
            try Self.paths.map { path in
                let client = try node.gateway.connect()
                try client.send("GET \(path) HTTP/1.1\r\nHost: test\r\n\r\n")
                return client
            }
        }
        for node in nodes { #expect(node.gateway.wait { node.statistics.requests == UInt64(2 * Self.paths.count) }) }
        for node in nodes { node.peerPort.open() }
        for client in clients { #expect(try client.readMessage().status == 200) }
        for node in nodes {
            #expect(node.statistics.peerFetchesSucceeded > 0 && node.statistics.peerFetchesFailed == 0)
        }
    }

    @Test(arguments: [false, true]) func fallsBackToBackendWhenPeerDoesNotRespond(isListening: Bool) throws {
        let backend = try Self.countingBackend()
        let configuration = Self.configuration(backend)
        let one = try Node(configuration, peerTimeout: .milliseconds(20))
        let two = try Node(configuration, isOpen: false)
        if !isListening { two.peerPort.close() }
        try one.addPeer(two)
        let client = try one.gateway.connect()
        for _ in 0..<2 {
            for path in Self.paths { #expect(try client.get(path).status == 200) }
            one.purge()
        }
        #expect(backend.requests.count == 2 * Self.paths.count)
        #expect(one.statistics.peerFetchesSucceeded == 0 && one.statistics.peerFetchesFailed > 0)
        #expect(two.statistics.requests == 0)
    }

    /// The first peer fetch takes three round trips: TCP, TLS and the request itself.
    @Test func wanPeerTimeoutAllowsForConnectionSetup() {
        #expect(DataPlaneTimings(amongNodesWith: .wan).peerFirstResponse > .milliseconds(3 * 150))
        #expect(DataPlaneTimings(amongNodesWith: .fast).peerFirstResponse == DataPlaneTimings().peerFirstResponse)
    }

    // Access to the peer port.

    @Test func rejectsUnauthenticatedPeers() throws {
        let backend = try Self.countingBackend()
        let node = try Node(Self.configuration(backend))
        let plain = try TestSocket(to: node.peerPort.address)
        try plain.send(NonRaftConnectionPreface.bytes(0))
        try plain.send(TestSocket.get)
        #expect(try plain.readMessage().status == 400, "it has to speak TLS")
        let wrongSecret = try TestSocket(to: node.peerPort.address)
        try wrongSecret.send(NonRaftConnectionPreface.bytes(0))
        #expect(throws: (any Error).self) { try wrongSecret.startTLS(TLSTestPeer(TLSClientContext(.random()))) }
        let withCertificate = try TestSocket(to: node.peerPort.address)
        try withCertificate.send(NonRaftConnectionPreface.bytes(0))
        #expect(throws: (any Error).self) { try withCertificate.startTLS(TLSTestPeer(try TestPKI().client())) }
        // A client that sends the peer header is still treated as an ordinary client.
        let client = try node.gateway.connect()
        let response = try client.get(fields: "Gwnode-Cache: 0123456789abcdef0000000000000010\r\n")
        #expect(response.status == 200 && response["Cache-Status"] == "gwnode; fwd=uri-miss; stored")
        #expect(backend.requests.count == 1)
    }

    @Test func closesPeerConnectionThatDoesNotAuthenticate() throws {
        let backend = try Self.countingBackend()
        let node = try Node(Self.configuration(backend), handshakeTimeout: .milliseconds(50))
        let silent = try TestSocket(to: node.peerPort.address)
        try silent.send(NonRaftConnectionPreface.bytes(0))
        #expect(silent.hasInput(withinMilliseconds: 30_000), "its end comes")
        withExtendedLifetime(node) {}
    }

    /// A peer can request only what the cache holds or would store, and only through the same route.
    @Test func peersCanRequestOnlyCachedRoutes() throws {
        let backend = try Self.countingBackend()
        for hasCache in [false, true] {
            let node = try Node(Self.configuration(backend) { if !hasCache { $0.cache = nil } })
            let socket = try TestSocket(to: node.peerPort.address)
            try socket.send(NonRaftConnectionPreface.bytes(0))
            try socket.startTLS(TLSTestPeer(node.client()))
            for fields in ["", "Gwnode-Cache: 0123456789abcdef0000000000000000\r\n", "Gwnode-Cache: a\r\n"] {
                #expect(try socket.get(fields: fields).status == 421)
            }
        }
        #expect(backend.requests.isEmpty)
    }
}
