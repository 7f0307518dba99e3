import CLinux
import Gateway
import Glibc
import Ports
import Posix
import Raft
import Synchronization
import TLS
import Testing

/// Nodes that fetch cached responses from each other, each with a real worker.
@Suite struct PeerCacheTests {
    /// The port on which peers reach a node. Like the Raft transport, it hands non-consensus connections to the worker
    /// pool.
    private final class PeerPort: Sendable {
        private let acceptor: Acceptor
        private let isOpen: Mutex<Bool>

        init(to pool: WorkerPool, isOpen: Bool) throws {
            acceptor = try Acceptor()
            self.isOpen = Mutex(isOpen)
            try acceptor.serve { [self] connection in
                while !self.isOpen.withLock({ $0 }) { _ = poll(nil, 0, 1) }
                var greeting = [UInt8](repeating: 0, count: HostConnectionPreface.byteCount)
                _ = recv(connection, &greeting, greeting.count, Int32(MSG_WAITALL))
                _ = fcntl(connection, F_SETFL, O_NONBLOCK)
                pool.serveNode(on: connection, listener: HostConnectionPreface.word(in: greeting) ?? 0)
            }
        }

        var address: SocketAddress { acceptor.address }

        func open() { isOpen.withLock { $0 = true } }

        func close() {
            open()
            acceptor.stop()
        }
    }

    private final class Node {
        let gateway: TestGateway
        let door: PeerPort
        private let secret = PreSharedKey.random()
        private let configuration: GatewayConfiguration

        /// - Parameter peerTimeout: How long to wait for a peer to start its response.
        init(
            _ configuration: GatewayConfiguration, patience: Nanoseconds = .seconds(20), isOpen: Bool = true,
            visitor: Nanoseconds = .seconds(60)
        ) throws {
            self.configuration = configuration
            let options = ProxyOptions(
                limits: TestGateway.limits,
                pauses: ProxyTimings(owner: patience, silence: .seconds(20), visitor: visitor),
                desk: try TLSServerContext(secret))
            gateway = try TestGateway(configuration, options: options, secrets: nil, listener: "web")
            door = try PeerPort(to: gateway.pool, isOpen: isOpen)
        }

        deinit { door.close() }

        func client() throws -> TLSClientContext { try TLSClientContext(secret) }

        /// Makes this node `localID` in a cluster whose only other member is `other`, with the ID `id`.
        func meet(_ other: Node, id: UInt64 = 2, own: UInt64 = 1) throws {
            let members = [CachePeers.Member(id: id, address: other.door.address, client: try other.client())]
            gateway.publish(configuration, cacheNodes: CachePeers(own: own, members: members))
            #expect(gateway.wait { gateway.pool.oldestAdoptedGeneration == gateway.publishedGeneration })
        }

        func purge(count: UInt64 = 1) {
            gateway.pool.cache.carryOut([.path("/", host: nil)], count: count)
        }

        var statistics: ProxyStatistics { gateway.pool.statistics }
    }

    private static let paths = (0..<40).map { "/page/\($0)" }

    /// A backend whose response body is the sequence number of the request.
    private static func counter(_ fields: String = "Cache-Control: max-age=60\r\n") throws -> TestBackend {
        let count = Mutex(0)
        return try TestBackend(answering: { _ in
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

    private static func isBrought(_ response: TestSocket.Message) -> Bool {
        response["Cache-Status"]?.hasSuffix("; detail=other-node") == true
    }

    /// Returns two nodes that have both cached all paths and then purged them.
    private static func afterPurge(
        _ configuration: GatewayConfiguration, _ backend: TestBackend, isCarriedOutByBoth: Bool = true
    ) throws -> (one: Node, two: Node) {
        let (one, two) = try (Node(configuration), Node(configuration))
        try one.meet(two)
        for node in [one, two] {
            let client = try node.gateway.connect()
            for path in paths { #expect(try client.get(path).status == 200) }
        }
        #expect(backend.requests.count == 2 * paths.count, "no node knows what it has not had")
        one.purge()
        if isCarriedOutByBoth { two.purge() }
        return (one, two)
    }

    @Test func theOwnerFetchesForAll() throws {
        let backend = try Self.counter("Cache-Control: max-age=60\r\nCache-Tag: news\r\nSet-X: 1\r\n")
        let configuration = Self.configuration(backend) { behavior in
            behavior.responseHeaders = HeaderEdits(add: [.line("X-Added", "1")])
        }
        let (one, two) = try Self.afterPurge(configuration, backend)
        var (client, brought) = (try one.gateway.connect(), 0)
        for path in Self.paths {
            let response = try client.get(path)
            #expect(response.status == 200 && Int(response.text)! > 2 * Self.paths.count)
            #expect(response.all("X-Added") == ["1"] && response.all("Cache-Status").count == 1)
            if Self.isBrought(response) { brought += 1 }
        }
        #expect(0 < brought && brought < Self.paths.count)
        #expect(backend.requests.count == 3 * Self.paths.count)
        client = try two.gateway.connect()
        for path in Self.paths { #expect(try client.get(path).status == 200) }
        #expect(backend.requests.count == 4 * Self.paths.count - brought)
        #expect(one.statistics.nodeFetchesDone == UInt64(brought) && one.statistics.nodeFetchesFailed == 0)
        // Peer fetches do not count as client requests.
        #expect(two.statistics.requests == UInt64(2 * Self.paths.count))
        let label = configuration.routes[0].label
        #expect(two.gateway.wait { two.gateway.measures(route: label).requestCount == two.statistics.requests })
        #expect(backend.requests.allSatisfy { $0["X-Forwarded-Proto"] == "http" && $0["Gwnode-Cache"] == nil })
        #expect(backend.requests.allSatisfy { $0["X-Forwarded-For"]?.hasPrefix("127.0.0.1") == true })
        // The cache tags were transferred with the responses.
        one.gateway.pool.cache.purge(.tag("news"))
        #expect(one.statistics.cachedAnswers == 0)
    }

    @Test(arguments: [
        (
            ClientAddressField.xForwardedFor,
            "X-Forwarded-For: 10.9.9.9, 10.0.0.1\r\nX-Forwarded-Host: a\r\nX-Forwarded-Port: 8\r\n"
        ),
        (.xForwardedFor, "X-Forwarded-Proto: https\r\nForwarded: for=x\r\n"),
        (.forwarded, "Forwarded: for=10.0.0.1;host=a;proto=https\r\n"),
    ])
    func theOwnerTellsTheBackendWhatAProxyHasSaid(field: ClientAddressField, fields: String) throws {
        let backend = try TestBackend(answering: { request in
            let page = "\(request.fields.filter { !$0.hasPrefix("X-Request-Id") }.sorted())"
            return "HTTP/1.1 200 OK\r\nCache-Control: max-age=60\r\nContent-Length: \(page.utf8.count)\r\n\r\n\(page)"
        })
        var configuration = Self.configuration(backend) { behavior in
            behavior.requestHeaders = HeaderEdits(set: [.line("X-Seen", "{scheme} {client}")])
        }
        configuration.clients = ClientPolicy(
            trustedProxies: [IPNetwork(IPAddress("127.0.0.0")!, prefixLength: 8)!], forwardedField: field)
        let (one, two) = try (Node(configuration), Node(configuration))
        try one.meet(two)
        let client = try one.gateway.connect()
        let direct = try Self.paths.map { try client.get($0, fields: fields).text }
        for node in [one, two] { node.purge() }
        #expect(try Self.paths.map { try client.get($0, fields: fields).text } == direct)
        #expect(one.statistics.nodeFetchesDone > 0 && one.statistics.nodeFetchesFailed == 0)
    }

    @Test func whatTheOwnerHasCompressedHasNoRanges() throws {
        let backend = try Self.counter("Cache-Control: max-age=60\r\nContent-Type: text/plain\r\nETag: \"a\"\r\n")
        let configuration = Self.configuration(backend) { $0.compression = CompressionPolicy(minimumBytes: 1) }
        let (one, two) = try Self.afterPurge(configuration, backend)
        let client = try one.gateway.connect()
        for path in Self.paths {
            let whole = try client.get(path, fields: "Accept-Encoding: gzip\r\n")
            #expect(whole.all("Content-Encoding") == ["gzip"] && whole.all("Vary") == ["Accept-Encoding"])
            #expect(whole.all("ETag") == ["W/\"a\""] && whole["Gwnode-Cache"] == nil)
            let part = try client.get(path, fields: "Accept-Encoding: gzip\r\nRange: bytes=0-0\r\n")
            #expect(part["Content-Encoding"] == nil)
        }
        #expect(one.statistics.nodeFetchesDone > 0 && two.statistics.cachedAnswers > 0)
    }

    /// RFC 5861 section 3.
    @Test func aStalePageIsRevalidatedWhileNobodyWaits() throws {
        let backend = try TestBackend { wire, backend in
            while true {
                let request = try wire.message()
                backend.record(request)
                let isFirst = request["If-None-Match"] == nil
                guard isFirst || backend.waitForGo() else { return }
                let control = "Cache-Control: max-age=\(isFirst ? 1 : 600), stale-while-revalidate=600\r\nETag: \"a\""
                try wire.send("HTTP/1.1 200 OK\r\n\(control)\r\nContent-Length: 3\r\n\r\n\(isFirst ? "old" : "new")")
            }
        }
        let node = try Node(Self.configuration(backend))
        try node.meet(node, id: 1)
        let client = try node.gateway.connect()
        try node.gateway.keepAsking {
            let text = try client.get().text
            try #require(text == "old")
            return backend.requests.count >= 2
        }
        backend.go()
        try node.gateway.keepAsking { try client.get().text != "old" }
        #expect(try client.get()["Cache-Status"]?.hasPrefix("gwnode; hit") == true)
        #expect(try !Self.isBrought(client.get()) && backend.requests.count == 2)
        #expect(node.statistics.nodeFetchesDone == 0 && node.statistics.nodeFetchesFailed == 0)
    }

    @Test func afterAChangeNoOtherNodeBringsWhatWasBefore() throws {
        let backend = try Self.counter("Cache-Control: max-age=600\r\nVary: X-A\r\n")
        let configuration = Self.configuration(backend)
        let (one, two) = try (Node(configuration), Node(configuration))
        try one.meet(two)
        let (client, other) = try (one.gateway.connect(), two.gateway.connect())
        for path in Self.paths {
            _ = try (client.get(path), other.get(path, fields: "X-A: 1\r\n"))
            try client.send("DELETE \(path) HTTP/1.1\r\nHost: test\r\n\r\n")
            let change = try #require(Int(client.message().text))
            for fields in ["", "X-A: 1\r\n"] { #expect(try Int(client.get(path, fields: fields).text)! > change) }
        }
    }

    @Test func aRouteCanKeepToItsNode() throws {
        let backend = try Self.counter()
        let configuration = Self.configuration(backend) { $0.cache = CachePolicy(askOtherNodes: false) }
        let (one, two) = try Self.afterPurge(configuration, backend)
        let client = try one.gateway.connect()
        for path in Self.paths { #expect(try !Self.isBrought(client.get(path))) }
        #expect(two.statistics.cachedAnswers == 0)
    }

    @Test func whatWasFetchedBeforeAPurgeIsNoUse() throws {
        let backend = try Self.counter()
        let (one, two) = try Self.afterPurge(Self.configuration(backend), backend, isCarriedOutByBoth: false)
        let client = try one.gateway.connect()
        for path in Self.paths { #expect(try Int(client.get(path).text)! > 2 * Self.paths.count) }
        #expect(one.statistics.nodeFetchesDone == 0 && one.statistics.nodeFetchesFailed > 0)
        #expect(two.statistics.cachedAnswers == Self.paths.count)
    }

    @Test func errorPagesHideWhatTheOwnerFetches() throws {
        let numbers = CacheFlowTests.RequestCounter()
        let backend = try TestBackend(answering: { _ in
            let status = numbers.next() <= 2 * Self.paths.count ? "200 OK" : "404 Not Found"
            return "HTTP/1.1 \(status)\r\nCache-Control: max-age=60\r\nContent-Length: 5\r\n\r\ntrace"
        })
        let page = ErrorPage(statuses: 404...404, body: Template("gone"), ofBackends: true)
        let (one, two) = try Self.afterPurge(Self.configuration(backend) { $0.errors = [page] }, backend)
        for node in [one, two] {
            let client = try node.gateway.connect()
            for path in Self.paths { #expect(try client.get(path).text == "gone") }
        }
    }

    @Test func whatOneClientSaysStaysAtItsNode() throws {
        let backend = try Self.counter("Cache-Control: public, max-age=60\r\n")
        let configuration = Self.configuration(backend) { $0.cache = CachePolicy(ignoreCookies: true) }
        let (one, two) = try Self.afterPurge(configuration, backend)
        let client = try one.gateway.connect()
        for path in Self.paths.prefix(20) {
            #expect(try !Self.isBrought(client.get(path, fields: "Authorization: Basic YTph\r\n")))
        }
        #expect(one.statistics.nodeFetchesDone == 0 && one.statistics.nodeFetchesFailed == 0)
        let before = backend.requests.count
        for path in Self.paths.suffix(20) {
            let isBrought = Self.isBrought(try client.get(path, fields: "Cookie: a=1\r\n"))
            #expect((backend.requests.last?["Cookie"] == nil) == isBrought)
        }
        #expect(one.statistics.nodeFetchesDone > 0 && backend.requests.count == before + 20)
        #expect(two.statistics.cachedAnswers == Int(one.statistics.nodeFetchesDone))
    }

    /// Each node treats the other as the owner, and both have started to wait before either port opens.
    @Test func nodesDoNotWaitForEachOther() throws {
        let backend = try Self.counter()
        let configuration = Self.configuration(backend)
        let nodes = [try Node(configuration, isOpen: false), try Node(configuration, isOpen: false)]
        for node in nodes {
            let client = try node.gateway.connect()
            for path in Self.paths { #expect(try client.get(path).status == 200) }
            node.purge()
        }
        try nodes[0].meet(nodes[1])
        try nodes[1].meet(nodes[0])
        let clients = try nodes.flatMap { node in
            try Self.paths.map { path in
                let client = try node.gateway.connect()
                try client.send("GET \(path) HTTP/1.1\r\nHost: test\r\n\r\n")
                return client
            }
        }
        for node in nodes { #expect(node.gateway.wait { node.statistics.requests == UInt64(2 * Self.paths.count) }) }
        for node in nodes { node.door.open() }
        for client in clients { #expect(try client.message().status == 200) }
        for node in nodes { #expect(node.statistics.nodeFetchesDone > 0 && node.statistics.nodeFetchesFailed == 0) }
    }

    @Test(arguments: [false, true]) func aNodeThatDoesNotAnswerKeepsNobody(isThere: Bool) throws {
        let backend = try Self.counter()
        let configuration = Self.configuration(backend)
        let one = try Node(configuration, patience: .milliseconds(20))
        let two = try Node(configuration, isOpen: false)
        if !isThere { two.door.close() }
        try one.meet(two)
        let client = try one.gateway.connect()
        for _ in 0..<2 {
            for path in Self.paths { #expect(try client.get(path).status == 200) }
            one.purge()
        }
        #expect(backend.requests.count == 2 * Self.paths.count)
        #expect(one.statistics.nodeFetchesDone == 0 && one.statistics.nodeFetchesFailed > 0)
        #expect(two.statistics.requests == 0)
    }

    /// The first peer fetch takes three round trips: TCP, TLS and the request itself.
    @Test func aDistantOwnerHasTimeForAFirstQuestion() {
        #expect(ProxyTimings(amongNodesWith: .wan).owner > .milliseconds(3 * 150))
        #expect(ProxyTimings(amongNodesWith: .fast).owner == ProxyTimings().owner)
    }

    // Access to the peer port.

    @Test func whoIsNoNodeGetsNothing() throws {
        let backend = try Self.counter()
        let node = try Node(Self.configuration(backend))
        let plain = try TestSocket(to: node.door.address)
        try plain.send(HostConnectionPreface.bytes(0))
        try plain.send(TestSocket.get)
        #expect(try plain.message().status == 400, "it has to speak TLS")
        let stranger = try TestSocket(to: node.door.address)
        try stranger.send(HostConnectionPreface.bytes(0))
        #expect(throws: (any Error).self) { try stranger.secure(TLSTestPeer(TLSClientContext(.random()))) }
        let certified = try TestSocket(to: node.door.address)
        try certified.send(HostConnectionPreface.bytes(0))
        #expect(throws: (any Error).self) { try certified.secure(TLSTestPeer(try TestPKI().client())) }
        // A client that sends the peer header is still treated as an ordinary client.
        let client = try node.gateway.connect()
        let response = try client.get(fields: "Gwnode-Cache: 0123456789abcdef0000000000000010\r\n")
        #expect(response.status == 200 && response["Cache-Status"] == "gwnode; fwd=uri-miss; stored")
        #expect(backend.requests.count == 1)
    }

    @Test func whoProvesNothingKeepsNoPlace() throws {
        let backend = try Self.counter()
        let node = try Node(Self.configuration(backend), visitor: .milliseconds(50))
        let silent = try TestSocket(to: node.door.address)
        try silent.send(HostConnectionPreface.bytes(0))
        #expect(silent.hasInput(withinMilliseconds: 30_000), "its end comes")
        withExtendedLifetime(node) {}
    }

    /// A peer can request only what the cache holds or would store, and only through the same route.
    @Test func nodesGetNothingElse() throws {
        let backend = try Self.counter()
        for hasCache in [false, true] {
            let node = try Node(Self.configuration(backend) { if !hasCache { $0.cache = nil } })
            let wire = try TestSocket(to: node.door.address)
            try wire.send(HostConnectionPreface.bytes(0))
            try wire.secure(TLSTestPeer(node.client()))
            for fields in ["", "Gwnode-Cache: 0123456789abcdef0000000000000000\r\n", "Gwnode-Cache: a\r\n"] {
                #expect(try wire.get(fields: fields).status == 421)
            }
        }
        #expect(backend.requests.isEmpty)
    }
}
