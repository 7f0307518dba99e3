import Gateway
import NameServer
import Posix
import Testing

private let id: UInt16 = 0x1234

private func question(_ name: String, _ kind: DNSQuestion.RecordType = .ipv4) -> DNSQuestion { DNSQuestion(name, kind)! }

private func reply(_ zone: Zone, to question: DNSQuestion, byTCP: Bool = false) -> DNSResponse? {
    var zone = zone
    return zone.answer(question.encoded(id: id), byTCP: byTCP).flatMap { DNSResponse($0, to: question, id: id) }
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
        zone.seconds = 7
        return zone
    }()

    @Test(arguments: ["app.internal", "www.internal"]) func addressesComeWithTheirTime(name: String) {
        guard case .found(let answer) = reply(Self.zone, to: question(name)) else {
            Issue.record("no answer")
            return
        }
        #expect(answer.addresses.map(\.description) == ["10.0.0.1", "10.0.0.2"])
        #expect(answer.seconds == 7)
        guard case .found(let long) = reply(Self.zone, to: question(name, .ipv6)) else {
            Issue.record("no answer")
            return
        }
        #expect(long.addresses.map(\.description) == ["fd00::1"])
    }

    @Test func servicesComeWithTheirPorts() {
        guard case .found(let answer) = reply(Self.zone, to: question("_http._tcp.app.internal", .service)) else {
            Issue.record("no answer")
            return
        }
        #expect(answer.services == [SRVRecord(priority: 1, weight: 5, port: 8080, target: "a.internal")])
    }

    @Test func whatIsNoAnswerSaysWhy() {
        #expect(reply(Self.zone, to: question("nobody.internal")) == .nothing(nameExists: false))
        #expect(reply(Self.zone, to: question("app.internal", .service)) == .nothing(nameExists: true))
        var zone = Self.zone
        zone.code = 2
        #expect(reply(zone, to: question("app.internal")) == .refused(code: 2))
        zone.code = nil
        zone.truncates = true
        #expect(reply(zone, to: question("app.internal")) == .truncated)
        guard case .found = reply(zone, to: question("app.internal"), byTCP: true) else {
            Issue.record("no answer by TCP")
            return
        }
    }

    @Test func onlyTheAnswerToTheQuestionCounts() {
        var zone = Self.zone
        let asked = question("app.internal")
        let bytes = zone.answer(asked.encoded(id: id), byTCP: false)!
        #expect(DNSResponse(bytes, to: asked, id: id) != nil)
        #expect(DNSResponse(bytes, to: asked, id: id + 1) == nil)
        #expect(DNSResponse(bytes, to: question("app.internal", .ipv6), id: id) == nil)
        #expect(DNSResponse(bytes, to: question("web.internal"), id: id) == nil)
        #expect(DNSResponse(asked.encoded(id: id), to: asked, id: id) == nil)
    }

    /// Real servers compress names and put the addresses of SRV targets in the additional section.
    @Test func shortenedNamesAndAdditionsAreRead() {
        let asked = question("_http._tcp.app.internal", .service)
        var bytes = asked.encoded(id: id)
        bytes[2...3] = [0x81, 0x80]
        bytes[7] = 1
        bytes[11] = 1
        // The question name starts at offset 12, and its label `app` at offset 23.
        let service: [UInt8] = [0xC0, 12, 0, 33, 0, 1, 0, 0, 0, 9, 0, 10, 0, 0, 0, 0, 0x1F, 0x90, 1, 0x41, 0xC0, 23]
        let place = UInt8(bytes.count + 18)
        let address: [UInt8] = [0xC0, place, 0, 1, 0, 1, 0, 0, 0, 5, 0, 4, 10, 0, 0, 9]
        guard case .found(let answer) = DNSResponse(bytes + service + address, to: asked, id: id) else {
            Issue.record("no answer")
            return
        }
        #expect(answer.services == [SRVRecord(priority: 0, weight: 0, port: 8080, target: "a.app.internal")])
        #expect(answer.targets == ["a.app.internal": [IPAddress("10.0.0.9")!]])
        #expect(answer.seconds == 5)
        // A compression pointer to itself would loop forever.
        let endless: [UInt8] = [0xC0, UInt8(bytes.count)] + service.dropFirst(2)
        #expect(DNSResponse(bytes + endless, to: asked, id: id) == .malformed)
    }

    @Test func everyShorterAnswerIsNone() {
        var zone = Self.zone
        for name in ["www.internal", "_http._tcp.app.internal"] {
            let asked = question(name, name.hasPrefix("_") ? .service : .ipv4)
            let bytes = zone.answer(asked.encoded(id: id), byTCP: false)!
            for count in bytes.indices {
                let reply = DNSResponse(Array(bytes.prefix(count)), to: asked, id: id)
                #expect(reply == nil || reply == .malformed, "\(count)")
            }
        }
    }

    @Test(arguments: 0..<300 as Range<UInt64>) func damageNeverTraps(seed: UInt64) {
        var random = RandomSource(seed: seed)
        var zone = Self.zone
        for name in zone.records.keys.sorted() {
            for kind in DNSQuestion.RecordType.allCases {
                let asked = question(name, kind)
                var bytes = zone.answer(asked.encoded(id: id), byTCP: false)!
                for _ in 0...random.below(4) {
                    bytes[Int(random.below(UInt32(bytes.count)))] = UInt8(truncatingIfNeeded: random.next())
                }
                _ = DNSResponse(bytes, to: asked, id: id)
            }
        }
    }

    @Test(arguments: ["", ".", "a..b", "a b", "caf\u{e9}", String(repeating: "a", count: 64), "a?b"])
    func whatNoHostIsCalledIsNotAsked(name: String) { #expect(DNSQuestion(name, .ipv4) == nil) }
}

@Suite struct ResolverFilesTests {
    private func servers(_ text: String) -> ResolvConf { ResolvConf(parsing: Array(text.utf8)) }

    @Test func nameServersAndDomainsAreRead() {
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

    @Test func hostsAreRead() {
        let file = HostsFile(
            parsing: Array("127.0.0.1 localhost\n10.0.0.7\tDb db.internal # old\nx y\n10.0.0.8 db".utf8))
        #expect(file["db"].map(\.description) == ["10.0.0.7", "10.0.0.8"])
        #expect(file["db.internal"].map(\.description) == ["10.0.0.7"])
        #expect(file["y"] == [] && file["old"] == [])
        #expect(HostsFile()["localhost"].map(\.description) == ["127.0.0.1"])
        let usual = HostsFile(parsing: Array("127.0.0.1 localhost\n::1 localhost\n127.0.0.1 localhost".utf8))
        #expect(usual["localhost"].map(\.description) == ["127.0.0.1", "::1"])
    }
}
