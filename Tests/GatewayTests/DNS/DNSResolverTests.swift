import Gateway
import NameServer
import Posix
import Testing

/// A DNS resolver with a simulated name server and a simulated clock.
private struct ResolverHarness {
    private static let server = SocketAddress("10.0.0.53:53")!
    private static let silent = SocketAddress("10.0.0.54:53")!

    var zone = Zone()
    var isDown = false
    var resolver: DNSResolver
    private(set) var now = Instant.zero + .seconds(100)
    private(set) var asked: [DNSQuestion] = []

    init(search: [String] = [], hosts: String = "", hasSilentServer: Bool = false) {
        var servers = ResolvConf(hasSilentServer ? [Self.silent, Self.server] : [Self.server])
        servers.search = search
        resolver = DNSResolver(servers: servers, hosts: HostsFile(parsing: Array(hosts.utf8)))
    }

    mutating func want(_ names: DNSName..., before: [DNSEndpoint] = []) {
        _ = resolver.replaceNames(Dictionary(uniqueKeysWithValues: names.map { ($0, before) }))
    }

    /// Advances the clock. Each response takes one millisecond.
    mutating func run(_ time: Nanoseconds) {
        let end = now + time
        while true {
            var due: [(id: UInt64, reply: DNSResponse)] = []
            for case .ask(let query) in resolver.turn(at: now) {
                asked.append(query.question)
                if isDown || query.server == Self.silent { continue }
                let answer = zone.answer(query.question.encoded(id: 1), byTCP: query.usesTCP)!
                due.append((query.id, DNSResponse(answer, to: query.question, id: 1)!))
            }
            if !due.isEmpty { now = now + .milliseconds(1) }
            for (id, reply) in due { resolver.finish(id, reply, at: now) }
            if !due.isEmpty { continue }
            guard resolver.nextDeadline <= end else { break }
            now = max(now, resolver.nextDeadline)
        }
        now = max(now, end)
    }

    func addresses(_ name: DNSName) -> [String] {
        (resolver.records[name]?.endpoints ?? []).map { $0.address.port == 0 ? "\($0.address.ip)" : "\($0.address)" }
    }

    func problem(_ name: DNSName) -> String? { resolver.records[name]?.problem }
}

private let app = DNSName.host("app.internal")

private func addresses(_ numbers: Int...) -> [Zone.Record] { numbers.map { .address("10.0.0.\($0)") } }

@Suite struct DNSResolverTests {
    @Test func newAddressesComeWithTheirTimeAndOldOnesGoAfterThreeAnswers() {
        var bench = ResolverHarness()
        bench.zone.records["app.internal"] = addresses(1, 2)
        bench.zone.seconds = 5
        bench.want(app)
        bench.run(.milliseconds(10))
        #expect(bench.addresses(app) == ["10.0.0.1", "10.0.0.2"])
        bench.zone.records["app.internal"] = addresses(2, 3)
        bench.run(.milliseconds(5_100))
        #expect(bench.addresses(app) == ["10.0.0.1", "10.0.0.2", "10.0.0.3"])
        bench.run(.seconds(5))
        #expect(bench.addresses(app).count == 3)
        bench.run(.milliseconds(5_100))
        #expect(bench.addresses(app) == ["10.0.0.2", "10.0.0.3"])
    }

    @Test func aServerThatTellsAPartInTurnLosesNone() {
        var bench = ResolverHarness()
        bench.zone.records["app.internal"] = addresses(1, 2, 3, 4, 5, 6)
        bench.zone.share = 2
        bench.want(app)
        bench.run(.seconds(4))
        for _ in 0..<100 {
            bench.run(.seconds(1))
            #expect(bench.addresses(app).count == 6)
        }
    }

    @Test(arguments: [true, false]) func anOutageOfAnyLengthChangesNothing(isSilent: Bool) {
        var bench = ResolverHarness()
        bench.zone.records["app.internal"] = addresses(1, 2)
        bench.want(app)
        bench.run(.seconds(1))
        if isSilent { bench.isDown = true } else { bench.zone.code = 2 }
        bench.run(.seconds(20_000))
        #expect(bench.addresses(app) == ["10.0.0.1", "10.0.0.2"])
        #expect(bench.problem(app)?.hasPrefix("name server 10.0.0.53:53: ") == true)
        (bench.isDown, bench.zone.code) = (false, nil)
        bench.zone.records["app.internal"] = addresses(2)
        bench.run(.seconds(6))
        #expect(bench.problem(app) == nil)
        // A single answer removes no address, however long the outage lasted.
        #expect(bench.addresses(app).contains("10.0.0.2"))
        bench.run(.seconds(4))
        #expect(bench.addresses(app) == ["10.0.0.2"])
    }

    @Test func aNameThatIsGoneKeepsItsAddresses() {
        var bench = ResolverHarness()
        bench.zone.records["app.internal"] = addresses(1)
        bench.want(app)
        bench.run(.seconds(1))
        bench.zone.records["app.internal"] = []
        bench.run(.seconds(100))
        #expect(bench.addresses(app) == ["10.0.0.1"] && bench.problem(app) == "the name has no address")
        bench.zone.records = [:]
        bench.run(.seconds(100))
        #expect(bench.addresses(app) == ["10.0.0.1"] && bench.problem(app) == "no such name")
    }

    @Test func whatANameStoodForBeforeStaysUntilThereIsAnAnswer() {
        var bench = ResolverHarness()
        bench.isDown = true
        bench.want(app, before: [DNSEndpoint(SocketAddress("10.0.0.9:0")!)])
        bench.run(.seconds(100))
        #expect(bench.addresses(app) == ["10.0.0.9"])
        bench.isDown = false
        bench.zone.records["app.internal"] = addresses(1)
        bench.run(.seconds(20))
        #expect(bench.addresses(app) == ["10.0.0.1"])
    }

    @Test(arguments: [(UInt32(0), 50...51), (4, 13...14), (600, 5...6)])
    func answersAreGoodForOneToTenSeconds(seconds: UInt32, questions: ClosedRange<Int>) {
        var bench = ResolverHarness()
        bench.zone.records["app.internal"] = addresses(1)
        bench.zone.seconds = seconds
        bench.want(app)
        bench.run(.seconds(50))
        #expect(questions ~= bench.asked.count)
    }

    @Test func namesWhoseBackendsFailAreAskedForEverySecond() {
        var bench = ResolverHarness()
        bench.zone.records["app.internal"] = addresses(1)
        bench.zone.seconds = 600
        bench.want(app)
        bench.run(.seconds(2))
        bench.zone.records["app.internal"] = addresses(2)
        bench.resolver.hurry([app])
        bench.run(.milliseconds(10))
        #expect(bench.addresses(app) == ["10.0.0.1", "10.0.0.2"])
        bench.run(.milliseconds(2_100))
        #expect(bench.addresses(app) == ["10.0.0.2"])
        bench.resolver.hurry([])
        let count = bench.asked.count
        bench.run(.seconds(30))
        #expect(bench.asked.count - count <= 4)
    }

    @Test func whatDidNotFitIsAskedForByTCP() {
        var bench = ResolverHarness()
        bench.zone.records["app.internal"] = addresses(1, 2, 3)
        bench.zone.truncates = true
        bench.want(app)
        bench.run(.seconds(20))
        #expect(bench.addresses(app).count == 3 && bench.problem(app) == nil)
    }

    @Test func anotherServerIsAskedWhenOneIsSilent() {
        var bench = ResolverHarness(hasSilentServer: true)
        bench.zone.records["app.internal"] = addresses(1)
        bench.want(app)
        bench.run(.milliseconds(1_100))
        #expect(bench.addresses(app) == ["10.0.0.1"])
    }

    @Test func onlyHostsWithoutAnIPv4AddressHaveOthers() {
        var bench = ResolverHarness()
        bench.zone.records["app.internal"] = addresses(1) + [.address("fd00::1")]
        bench.zone.records["new.internal"] = [.address("fd00::2")]
        bench.want(app, .host("new.internal"))
        bench.run(.milliseconds(10))
        #expect(bench.addresses(app) == ["10.0.0.1"])
        #expect(bench.addresses(.host("new.internal")) == ["fd00::2"])
    }

    @Test func onlyNamesWithoutADotAreSoughtInDomains() {
        var bench = ResolverHarness(search: ["shop.example"])
        bench.zone.records["app.shop.example"] = addresses(1)
        bench.zone.records["app.internal.shop.example"] = addresses(2)
        bench.want(app, .host("app"))
        bench.run(.seconds(1))
        #expect(bench.addresses(.host("app")) == ["10.0.0.1"])
        #expect(bench.addresses(app) == [])
        // The bare name takes precedence over the search domains, because containers address each other that way.
        bench.zone.records["app"] = addresses(3)
        bench.run(.seconds(5))
        #expect(bench.addresses(.host("app")) == ["10.0.0.3"])
    }

    @Test func theMachinesOwnFileComesFirstAndCountsAtOnce() {
        var bench = ResolverHarness(hosts: "10.0.0.7 app.internal\n10.0.0.8 app.internal")
        bench.zone.records["app.internal"] = addresses(1)
        bench.want(app)
        bench.run(.seconds(30))
        #expect(bench.addresses(app) == ["10.0.0.7", "10.0.0.8"] && bench.asked.isEmpty)
        bench.resolver.replaceFiles(
            ResolvConf([SocketAddress("10.0.0.53:53")!]), HostsFile(parsing: Array("10.0.0.8 app.internal".utf8)))
        bench.run(.milliseconds(10))
        #expect(bench.addresses(app) == ["10.0.0.8"])
    }

    @Test func aServiceHasPortsWeightsAndBackups() {
        var bench = ResolverHarness(hosts: "10.0.0.9 c.internal")
        let service = DNSName.service("_http._tcp.app.internal")
        bench.zone.records = [
            "_http._tcp.app.internal": [
                .service(priority: 10, weight: 60_000, port: 8080, target: "a.internal"),
                .service(priority: 10, weight: 0, port: 8081, target: "b.internal"),
                .service(priority: 20, weight: 30_000, port: 8082, target: "c.internal"),
            ],
            "a.internal": addresses(1), "b.internal": addresses(2, 3),
        ]
        bench.want(service)
        bench.run(.milliseconds(10))
        #expect(
            bench.resolver.records[service]?.endpoints == [
                DNSEndpoint(SocketAddress("10.0.0.1:8080")!, weight: 1000),
                DNSEndpoint(SocketAddress("10.0.0.2:8081")!, weight: 1),
                DNSEndpoint(SocketAddress("10.0.0.3:8081")!, weight: 1),
                DNSEndpoint(SocketAddress("10.0.0.9:8082")!, weight: 500, isBackup: true),
            ])
        // An SRV target without an address does not remove the other targets.
        bench.zone.records["a.internal"] = nil
        bench.run(.seconds(10))
        #expect(bench.addresses(service) == ["10.0.0.2:8081", "10.0.0.3:8081", "10.0.0.9:8082"])
        bench.zone.records = [:]
        bench.run(.seconds(100))
        #expect(bench.addresses(service).count == 3 && bench.problem(service) == "no such service")
    }

    @Test func onlySoManyQuestionsAreUnderWay() {
        var bench = ResolverHarness()
        let names = (0..<500).map { DNSName.host("n\($0).internal") }
        _ = bench.resolver.replaceNames(Dictionary(uniqueKeysWithValues: names.map { ($0, []) }))
        #expect(bench.resolver.turn(at: bench.now).count == DNSResolver.maximumQueries)
        #expect(bench.resolver.turn(at: bench.now).isEmpty)
        #expect(bench.resolver.replaceNames([:]).count == DNSResolver.maximumQueries)
        #expect(bench.resolver.nextDeadline == .distantFuture)
    }

    /// After any sequence of failures and changes, the resolver ends up with exactly the addresses that the server
    /// returns.
    @Test(arguments: 0..<40 as Range<UInt64>) func afterAnyTroubleTheAnswerIsTheServers(seed: UInt64) {
        var random = RandomSource(seed: seed)
        var bench = ResolverHarness(hasSilentServer: random.below(2) == 0)
        bench.want(app)
        for _ in 0..<60 {
            let present = (1...6).filter { _ in random.below(2) == 0 }
            bench.zone.records["app.internal"] = present.map { .address("10.0.0.\($0)") }
            bench.zone.seconds = random.below(700)
            bench.zone.truncates = random.below(4) == 0
            bench.zone.code = random.below(5) == 0 ? 2 : nil
            bench.isDown = random.below(5) == 0
            let before = bench.addresses(app)
            bench.run(.seconds(UInt64(random.below(50))))
            if bench.isDown { #expect(bench.addresses(app) == before) }
        }
        (bench.isDown, bench.zone.code) = (false, nil)
        bench.zone.records["app.internal"] = addresses(3, 5)
        bench.run(.seconds(60))
        #expect(bench.addresses(app) == ["10.0.0.3", "10.0.0.5"])
    }
}
