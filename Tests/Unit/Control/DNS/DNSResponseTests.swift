import Control
import NameServer
import Posix
import Testing

private let id: UInt16 = 0x1234

private func question(_ name: String, _ kind: DNSQuestion.RecordType = .ipv4) -> DNSQuestion {
    DNSQuestion(name, kind)!
}

private func response(_ zone: Zone, to question: DNSQuestion, byTCP: Bool = false) -> DNSResponse? {
    var zone = zone
    return zone.answer(question.encoded(id: id), overTCP: byTCP).flatMap { DNSResponse($0, to: question, id: id) }
}

/// Tests the parsing of DNS responses.
@Suite struct DNSResponseTests {
    private static let zone: Zone = {
        var zone = Zone()
        zone.records = [
            "app.internal": [.address("10.0.0.1"), .address("0.0.0.0"), .address("10.0.0.2"), .address("fd00::1")],
            "www.internal": [.alias("web.internal")], "web.internal": [.alias("app.internal")],
            "round.internal": [.alias("square.internal")], "square.internal": [.alias("round.internal")],
            "_http._tcp.app.internal": [.service(priority: 1, weight: 5, port: 8080, target: "a.internal")],
        ]
        zone.ttlSeconds = 7
        return zone
    }()

    @Test(arguments: ["app.internal", "www.internal"]) func parsesAddressesWithTTL(name: String) {
        guard case .found(let answer) = response(Self.zone, to: question(name)) else {
            Issue.record("no answer")
            return
        }
        #expect(answer.addresses.map(\.description) == ["10.0.0.1", "10.0.0.2"])
        #expect(answer.minimumTTL == 7)
        guard case .found(let ipv6Answer) = response(Self.zone, to: question(name, .ipv6)) else {
            Issue.record("no answer")
            return
        }
        #expect(ipv6Answer.addresses.map(\.description) == ["fd00::1"])
    }

    @Test func parsesSRVRecords() {
        guard case .found(let answer) = response(Self.zone, to: question("_http._tcp.app.internal", .service)) else {
            Issue.record("no answer")
            return
        }
        #expect(answer.services == [SRVRecord(priority: 1, weight: 5, port: 8080, target: "a.internal")])
    }

    @Test func distinguishesNegativeAndTruncatedResponses() {
        #expect(response(Self.zone, to: question("nobody.internal")) == .noRecords(nameExists: false))
        #expect(response(Self.zone, to: question("app.internal", .service)) == .noRecords(nameExists: true))
        var zone = Self.zone
        zone.responseCode = 2
        #expect(response(zone, to: question("app.internal")) == .serverError(code: 2))
        zone.responseCode = nil
        zone.truncates = true
        #expect(response(zone, to: question("app.internal")) == .truncated)
        guard case .found = response(zone, to: question("app.internal"), byTCP: true) else {
            Issue.record("no answer by TCP")
            return
        }
    }

    @Test func ignoresResponsesToOtherQueries() {
        var zone = Self.zone
        let query = question("app.internal")
        let bytes = zone.answer(query.encoded(id: id), overTCP: false)!
        #expect(DNSResponse(bytes, to: query, id: id) != nil)
        #expect(DNSResponse(bytes, to: query, id: id + 1) == nil)
        #expect(DNSResponse(bytes, to: question("app.internal", .ipv6), id: id) == nil)
        #expect(DNSResponse(bytes, to: question("web.internal"), id: id) == nil)
        #expect(DNSResponse(query.encoded(id: id), to: query, id: id) == nil)
    }

    /// Real servers compress names and put the addresses of SRV targets in the additional section.
    @Test func parsesCompressedNamesAndAdditionalRecords() {
        let query = question("_http._tcp.app.internal", .service)
        var bytes = query.encoded(id: id)
        bytes[2...3] = [0x81, 0x80]
        bytes[7] = 1
        bytes[11] = 1
        // The question name starts at offset 12, and its label `app` at offset 23.
        let service: [UInt8] = [0xC0, 12, 0, 33, 0, 1, 0, 0, 0, 9, 0, 10, 0, 0, 0, 0, 0x1F, 0x90, 1, 0x41, 0xC0, 23]
        let targetOffset = UInt8(bytes.count + 18)
        let address: [UInt8] = [0xC0, targetOffset, 0, 1, 0, 1, 0, 0, 0, 5, 0, 4, 10, 0, 0, 9]
        guard case .found(let answer) = DNSResponse(bytes + service + address, to: query, id: id) else {
            Issue.record("no answer")
            return
        }
        #expect(answer.services == [SRVRecord(priority: 0, weight: 0, port: 8080, target: "a.app.internal")])
        #expect(answer.targetAddresses == ["a.app.internal": [IPAddress("10.0.0.9")!]])
        #expect(answer.minimumTTL == 5)
        // A compression pointer to itself would loop forever.
        let pointerLoop: [UInt8] = [0xC0, UInt8(bytes.count)] + service.dropFirst(2)
        #expect(DNSResponse(bytes + pointerLoop, to: query, id: id) == .malformed)
    }

    @Test func rejectsEveryTruncatedMessage() {
        var zone = Self.zone
        for name in ["www.internal", "_http._tcp.app.internal"] {
            let query = question(name, name.hasPrefix("_") ? .service : .ipv4)
            let bytes = zone.answer(query.encoded(id: id), overTCP: false)!
            for count in bytes.indices {
                let response = DNSResponse(Array(bytes.prefix(count)), to: query, id: id)
                #expect(response == nil || response == .malformed, "\(count)")
            }
        }
    }

    @Test(arguments: 0..<UInt64(isOptimizedBuild ? 300 : 30)) func corruptedBytesNeverTrap(seed: UInt64) {
        var random = RandomSource(seed: seed)
        var zone = Self.zone
        for name in zone.records.keys.sorted() {
            for kind in DNSQuestion.RecordType.allCases {
                let query = question(name, kind)
                var bytes = zone.answer(query.encoded(id: id), overTCP: false)!
                for _ in 0...random.below(4) {
                    bytes[Int(random.below(UInt32(bytes.count)))] = UInt8(truncatingIfNeeded: random.next())
                }
                _ = DNSResponse(bytes, to: query, id: id)
            }
        }
    }

    @Test(arguments: ["", ".", "a..b", "a b", "caf\u{e9}", String(repeating: "a", count: 64), "a?b"])
    func rejectsInvalidHostNames(name: String) { #expect(DNSQuestion(name, .ipv4) == nil) }
}

@Suite struct ResolverFilesTests {
    private func servers(_ text: String) -> ResolvConf { ResolvConf(parsing: Array(text.utf8)) }

    @Test func parsesResolvConf() {
        let file = servers(
            """
            # by hand
            domain old.example
            nameserver 127.0.0.11 ; Docker
            nameserver\t2001:db8::53
            nameserver fe80::1%eth0
            search Shop.Example. internal  not/one
            options ndots:5
            """)
        #expect(file.servers.map(\.description) == ["127.0.0.11:53", "[2001:db8::53]:53"])
        #expect(file.search == ["shop.example", "internal"])
        #expect(servers("").servers.map(\.description) == ["127.0.0.1:53"])
        #expect(servers(String(repeating: "nameserver 10.0.0.1\n", count: 9)).servers.count == 3)
    }

    @Test func parsesHostsFile() {
        let file = HostsFile(
            parsing: Array("127.0.0.1 localhost\n10.0.0.7\tDb db.internal # old\nx y\n10.0.0.8 db".utf8))
        #expect(file["db"].map(\.description) == ["10.0.0.7", "10.0.0.8"])
        #expect(file["db.internal"].map(\.description) == ["10.0.0.7"])
        #expect(file["y"] == [] && file["old"] == [])
        #expect(HostsFile()["localhost"].map(\.description) == ["127.0.0.1", "::1"])
        let usual = HostsFile(parsing: Array("127.0.0.1 localhost\n::1 localhost\n127.0.0.1 localhost".utf8))
        #expect(usual["localhost"].map(\.description) == ["127.0.0.1", "::1"])
    }
}
