import HTTP
import Model
import Posix
import Proxy
import Synchronization
import Testing

@testable import GatewayTestKit

/// Sends random requests through real workers while pages change, fail and are purged. Every response must be one that
/// the backend has given or would have given to that client, within the time that its headers allow.
@Suite struct CacheModelTests {
    /// The caching headers of a page. Each kind has two pages.
    private enum Kind: CaseIterable {
        case fresh, shared, unshared, validated, expired, whileRevalidating, ifError, shortLived, encodedWithoutVary

        var fields: String {
            switch self {
            case .fresh, .encodedWithoutVary: "Cache-Control: max-age=600\r\n"
            case .shared: "Cache-Control: public, max-age=600\r\n"
            case .unshared: "Cache-Control: private; max-age=600\r\n"
            case .validated: "Cache-Control: no-cache\r\n"
            case .expired: "Cache-Control: max-age=600\r\nAge: 600, 0\r\n"
            case .whileRevalidating: "Cache-Control: max-age=0, stale-while-revalidate=600\r\n"
            case .ifError: "Cache-Control: max-age=0, stale-if-error=600\r\n"
            case .shortLived: ""
            }
        }
    }

    private struct Page {
        let kind: Kind
        /// Whether the page depends on `Accept-Language`.
        let varies: Bool
        /// When each earlier version was replaced. The number of the current version is the count.
        var replacedAt: [Instant] = []
        var deletedVersions: Set<Int> = []
        var isFailing = false { didSet { if oldValue { recoveredAt = .now() } } }
        private(set) var recoveredAt = Instant.zero
        /// Earlier versions have been purged.
        var minVersion = 0

        init(kind: Kind, varies: Bool) { (self.kind, self.varies) = (kind, varies) }

        var version: Int { replacedAt.count }

        mutating func change(isDeleted: Bool) {
            replacedAt.append(.now())
            if isDeleted { deletedVersions.insert(version) }
        }

        /// Everything besides the version that the backend puts into the page for a request.
        func content(for request: TestSocket.Message) -> String {
            let target = request.startLine.split(separator: " ")[1].split { "?&".contains($0) }
            let cookies = request["Cookie"]?.split(separator: "; ").filter { !$0.hasPrefix("_ga") } ?? []
            let user = ["Authorization", "X-API-Key", "X-Forwarded-User"].map { request[$0] ?? "" }
            let names = ["Host", "X-Tenant", "X-Forwarded-Prefix"] + (varies ? ["Accept-Language"] : [])
            let others = names.map { request[$0] ?? "" }
            return "\(target.filter { !$0.hasPrefix("utm") }) \(others)"
                + (kind == .shared ? "" : " \(user) \(cookies)")
        }
    }

    private final class Site: Sendable {
        let pages = Lock(Kind.allCases.flatMap { [Page(kind: $0, varies: false), Page(kind: $0, varies: true)] })

        func respond(to request: TestSocket.Message) -> String {
            let number = Int(request.startLine.drop { !$0.isNumber }.prefix(while: \.isNumber)) ?? 0
            if request.startLine.hasPrefix("POST") {
                pages.withLock { $0[number].change(isDeleted: false) }
                return "HTTP/1.1 204 Done\r\n\r\n"
            }
            let page = pages.withLock { $0[number] }
            if page.isFailing { return "HTTP/1.1 500 Failed\r\nContent-Length: 0\r\n\r\n" }
            var fields = "X-Version: \(page.version)\r\nCache-Tag: t\(number)\r\n"
            if page.deletedVersions.contains(page.version) {
                return "HTTP/1.1 404 Gone\r\n\(fields)Cache-Control: no-store\r\nContent-Length: 0\r\n\r\n"
            }
            var body = "\(page.version) \(page.content(for: request))"
            let tag = "\"\(StableHash.hash(body))\""
            fields +=
                "\(page.kind.fields)ETag: \(tag)\r\n\(page.varies ? "Vary: Accept-Language\r\n" : "")X-Page: \(body)\r\n"
            if request["If-None-Match"] == tag { return "HTTP/1.1 304 Same\r\n\(fields)\r\n" }
            if page.kind == .encodedWithoutVary, request["Accept-Encoding"]?.contains("deflate") == true {
                fields += "Content-Encoding: deflate\r\n"
            }
            let isPartial = request["Range"] != nil && request.startLine.hasPrefix("GET")
            if isPartial {
                fields += "Content-Range: bytes 1-\(body.utf8.count - 1)/\(body.utf8.count)\r\n"
                body.removeFirst()
            }
            fields += "Content-Type: text/plain\r\nContent-Length: \(body.utf8.count)\r\n"
            return
                "HTTP/1.1 \(isPartial ? 206 : 200) OK\r\n\(fields)\r\n\(request.startLine.hasPrefix("HEAD") ? "" : body)"
        }
    }

    private final class Run {
        private static let shortLifetime = Nanoseconds.milliseconds(20)

        private let site = Site()
        private let backend: TestBackend
        let nodes: [PeerCacheTests.Node]
        private let clients: [TestSocket]
        private var random: RandomSource
        /// The last entity tag of each page, whoever has received it.
        private var tags: [Int: String] = [:]
        /// The newest version that a node has sent for a request head.
        private var seenVersions: [String: Int] = [:]
        private var currentPage = 0
        private var longestRequest = Nanoseconds.zero
        private(set) var hits = 0

        init(nodeCount: Int, seed: UInt64) throws {
            random = RandomSource(seed: seed)
            backend = try TestBackend(responding: site.respond)
            let proxies = ClientPolicy(proxies: TrustedProxies([IPNetwork(IPAddress("127.0.0.0")!, prefixLength: 8)!]))
            var configuration = TestGateway.configuration([backend.address], clients: proxies)
            configuration.routes[0].behavior = RouteBehavior(
                requestHeaders: HeaderEdits(keep: ["X-Forwarded-User"]),
                compression: CompressionPolicy(encodings: [.gzip], minimumBytes: 1),
                cache: CachePolicy(
                    lifetime: Self.shortLifetime, key: .init(headers: ["X-Tenant"], ignoreQuery: ["utm"]),
                    ignoreCookies: .named(["_ga"])))
            nodes = try (0..<nodeCount).map { _ in try PeerCacheTests.Node(configuration) }
            let members = Dictionary(uniqueKeysWithValues: zip(UInt64(1)..., nodes))
            for (id, node) in members { try node.setPeers(members, localID: id) }
            clients = try nodes.map { try $0.gateway.connect() }
        }

        private func pick<Value>(_ values: [Value]) -> Value { values[Int(random.below(UInt32(values.count)))] }

        /// Returns one of the values, but mostly nothing, so that requests repeat.
        private func rarely(_ values: String...) -> [String] { random.below(8) == 0 ? [pick(values)] : [] }

        func step() throws {
            // Steps stay with one page for a while, so that it goes through sequences such as deletion and then failure.
            if random.below(25) == 0 { currentPage = Int(random.below(UInt32(2 * Kind.allCases.count))) }
            let (number, node) = (currentPage, pick(Array(nodes.indices)))
            let isBroken = random.below(3) == 0
            switch random.below(100) {
            case 0..<5: site.pages.withLock { $0[number].change(isDeleted: isBroken) }
            case 5..<17: site.pages.withLock { $0[number].isFailing = isBroken }
            case 17..<19:
                let selector: CachePurgeSelector = pick([
                    .tag("t\(number)"), .path("/p\(number)", host: pick([nil, "test"])),
                ])
                for node in nodes { node.purge(selector) }
                site.pages.withLock { $0[number].minVersion = $0[number].version }
            case 19:
                for query in ["", "?a=1"] {
                    try clients[node].send("POST /p\(number)\(query) HTTP/1.1\r\nHost: test\r\n\r\n")
                    try #require(clients[node].readMessage().status == 204)
                }
                // Other nodes keep their responses, and may pass them on.
                if nodes.count == 1 { site.pages.withLock { $0[number].minVersion = $0[number].version - 1 } }
            case _: try request(page: number, at: node)
            }
        }

        private func request(page number: Int, at node: Int) throws {
            let target = "/p\(number)" + rarely("?a=1", "?utm=1", "?utm=2&a=1").joined()
            let fields =
                ["Host: \(rarely("TEST").first ?? "test")"]
                + rarely("Cookie: user=a", "Cookie: _ga=1; user=b", "Cookie: _ga=2")
                + rarely("Authorization: a", "Authorization: b", "X-API-Key: a", "X-Forwarded-User: a")
                + rarely("X-Tenant: a", "X-Tenant: b") + rarely("X-Forwarded-Prefix: /a", "X-Forwarded-For: 10.0.0.1")
                + rarely("Accept-Language: de") + rarely("Accept-Encoding: gzip", "Accept-Encoding: deflate")
            let conditions = rarely("Range: bytes=1-") + rarely("If-None-Match: \(tags[number] ?? "\"\"")")
            let method = rarely("HEAD").first ?? "GET"
            let request = TestSocket.Message(
                startLine: "\(method) \(target) HTTP/1.1", fields: fields + conditions, body: [], rawBody: [])
            let start = Instant.now()
            try clients[node].send(([request.startLine] + request.fields + ["", ""]).joined(separator: "\r\n"))
            let response = try clients[node].readMessage(hasBody: method == "GET")
            longestRequest = max(longestRequest, .now() - start)
            if response.isCacheHit { hits += 1 }
            if let tag = response["ETag"] { tags[number] = tag }
            let page = site.pages.withLock { $0[number] }
            let exchange: Comment =
                "\(page) \(request.startLine) \(request.fields): \(response.startLine) \(response.fields)"
            if response.status == 500 { return try #require(page.isFailing, exchange) }
            let version = try #require(response["X-Version"].flatMap { Int($0) }, exchange)
            try #require(version >= page.minVersion && mayServe(version, of: page, at: start), exchange)
            try #require((response.status == 404) == page.deletedVersions.contains(version), exchange)
            if page.kind == .ifError, method == "GET", conditions.isEmpty {
                let client = "\(node) \(target) \(fields)"
                try #require(version >= seenVersions[client] ?? 0, exchange)
                seenVersions[client] = version
            }
            if response.status != 404 {
                try check(response, to: request, is: "\(version) \(page.content(for: request))", exchange)
            }
        }

        private func mayServe(_ version: Int, of page: Page, at time: Instant) -> Bool {
            if version == page.version { return true }
            switch page.kind {
            case .fresh, .shared, .encodedWithoutVary, .whileRevalidating: return true
            case .unshared, .validated, .expired: return false
            // A backend that has just failed is spared for a moment, even if it has recovered.
            case .ifError: return page.isFailing || time < page.recoveredAt + .seconds(1) + longestRequest
            // `Age` has whole seconds, so a copy from another node can live as long again.
            case .shortLived: return time < page.replacedAt[version] + (Self.shortLifetime + longestRequest) * 2
            }
        }

        private func check(
            _ response: TestSocket.Message, to request: TestSocket.Message, is page: String, _ exchange: Comment
        ) throws {
            let coding = response["Content-Encoding"]
            try #require(response["X-Page"] == page, exchange)
            try #require(coding == nil || coding == request["Accept-Encoding"], exchange)
            if response.status == 304 { return try #require(response["ETag"] == request["If-None-Match"], exchange) }
            try #require(response.status == 200 || response.status == 206 && request["Range"] != nil, exchange)
            guard request.startLine.hasPrefix("GET") else { return }
            let body = DecodedBody.decode(response.body, coding == "gzip" ? coding : nil)
            try #require(body == Array(page.utf8.dropFirst(response.status == 206 ? 1 : 0)), exchange)
        }
    }

    @Test(arguments: [1, 3], 1...UInt64(isOptimizedBuild ? 3 : 1))
    func clientsGetOnlyWhatTheBackendWouldGiveThem(nodeCount: Int, seed: UInt64) throws {
        let run = try Run(nodeCount: nodeCount, seed: seed)
        for _ in 0..<2500 { try run.step() }
        #expect(run.hits > 50)
        #expect(run.nodes.contains { $0.statistics.cacheRevalidations > 0 })
        #expect(run.nodes.contains { $0.statistics.peerFetchesSucceeded > 0 } == (nodeCount > 1))
    }
}
