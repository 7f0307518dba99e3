import Control
import Glibc
import HTTP
import Model
import NameServer
import Posix
import Testing

private let record = DNSChallengeRecord(name: "_acme-challenge.example.test", value: "dmFsdWU")

private func failure(_ body: () throws -> Void) -> String {
    do { try body() } catch { return "\(error)" }
    return "none"
}

/// The expected messages were made by dnspython.
@Suite struct DNSUpdateTests {
    private static let addition: (request: String, response: String) = (
        "AAcoAAABAAAAAQABB2V4YW1wbGUEdGVzdAAABgABD19hY21lLWNoYWxsZW5nZQdleGFtcGxlBHRlc3QAABAAAQAAAAoACAdk"
            + "bUZzZFdVBGFjbWUAAPoA/wAAAAAAPQtobWFjLXNoYTI1NgAAAGVT8QABLAAgEDeF2hjbJc33FJYL8YzrqXInAx0qhB6KKF0m"
            + "iXX2Dk8ABwAAAAA=",
        "AAeoAAABAAAAAAABB2V4YW1wbGUEdGVzdAAABgABBGFjbWUAAPoA/wAAAAAAPQtobWFjLXNoYTI1NgAAAGVT8QABLAAg3KZx"
            + "CKCrUdJVzqWP8KqVJ4hEiZtm9b9z8EVR0AW55ZkABwAAAAA="
    )
    private static let removal: (request: String, response: String) = (
        "AAcoAAABAAAAAQABB2V4YW1wbGUEdGVzdAAABgABD19hY21lLWNoYWxsZW5nZQdleGFtcGxlBHRlc3QAABAA/gAAAAAACAdk"
            + "bUZzZFdVBGFjbWUAAPoA/wAAAAAAXQtobWFjLXNoYTUxMgAAAGVT8QABLABAAbuCbN/BhW9idrY2Uh3F5MDZcD/b0GSVb1dN"
            + "wbr2v3zD5FSjxHnxGQPRLwriRPh3mz0Vt74mBnHS5aN2UsJzyQAHAAAAAA==",
        "AAeoAAABAAAAAAABB2V4YW1wbGUEdGVzdAAABgABBGFjbWUAAPoA/wAAAAAAXQtobWFjLXNoYTUxMgAAAGVT8QABLABA/Hup"
            + "W7LirwroZ8W3yyiCNgqdnEJbg4djBmomUI1+EPtxx6S7Ay3nHkAKIZ3nwf1Uf/VNk2rouq0NGmZ32wZr5wAHAAAAAA=="
    )

    private func update(
        _ operation: DNSUpdate.Operation = .add, _ algorithm: TSIGKey.Algorithm = .sha256,
        secret: SecretText = SecretText("c2VjcmV0IG9mIHRoZSB0ZXN0")
    ) throws -> DNSUpdate {
        try DNSUpdate(
            operation, record, in: "example.test", key: TSIGKey(name: "acme", algorithm: algorithm, secret: secret),
            id: 7, secondsSince1970: 1_700_000_000)
    }

    @Test func signsAndVerifiesAsAnotherImplementationDoes() throws {
        for (update, expected) in [(try update(), Self.addition), (try update(.remove, .sha512), Self.removal)] {
            #expect(Base64.standard.encode(update.bytes) == expected.request)
            let bytes = try #require(Base64.standard.decode(expected.response.utf8))
            try update.check(try #require(update.response(in: bytes)))
        }
    }

    @Test func acceptsNoResponseWithChangedContent() throws {
        let (update, valid) = (try update(), try #require(Base64.standard.decode(Self.addition.response.utf8)))
        func isAccepted(_ bytes: [UInt8]) -> Bool {
            update.response(in: bytes).map { response in failure { try update.check(response) } == "none" } ?? false
        }
        // The header and zone come first. The time, the MAC and the error are near the end.
        let covered = Array(0..<30) + Array(valid.count - 48..<valid.count - 6) + Array(valid.count - 4..<valid.count)
        for index in valid.indices {
            var changed = valid
            changed[index] ^= 1
            #expect(!isAccepted(changed) || !covered.contains(index), "byte \(index)")
            #expect(!isAccepted(Array(valid[..<index])))
        }
        var unsigned = Array(valid[..<30])
        unsigned[11] = 0
        let response = try #require(update.response(in: unsigned))
        #expect(failure { try update.check(response) } == "its response is not signed")
    }

    @Test(arguments: [
        (UInt8(16), "check acme.dns.key"), (17, "check acme.dns.keyName"), (18, "clock"), (0, "update policy"),
    ])
    func explainsRefusals(signatureError: UInt8, expected: String) throws {
        var bytes = try #require(Base64.standard.decode(Self.addition.response.utf8))
        (bytes[3], bytes[bytes.count - 3]) = (9, signatureError)
        let update = try update()
        let response = try #require(update.response(in: bytes))
        #expect(failure { try update.check(response) }.contains(expected))
    }

    @Test func explainsUnusableSecrets() {
        #expect(failure { _ = try update(secret: SecretText(parts: [.secret("tsig")])) }.contains("${secret:tsig}"))
        #expect(failure { _ = try update(secret: SecretText("not Base64!")) }.contains("acme.dns.key is not Base64"))
    }
}

@Suite struct DNSChallengeClientTests {
    private func client(hook: String? = "/bin/true", asking servers: [SocketAddress] = []) -> DNSChallengeClient {
        DNSChallengeClient(
            DNSChallengeSettings(.hook, checkServers: servers),
            hook: hook.map { NodeConfiguration.Hook(path: $0, timeout: .seconds(600)) },
            sources: DNSConfigurationSources(servers: servers, resolverFile: "/dev/null", hostsFile: "/dev/null"))
    }

    @Test func followsAliasesAndChecksEveryServer() throws {
        var zone = Zone()
        zone.records["_acme-challenge.shop.test"] = [.alias("step.test")]
        zone.records["step.test"] = [.alias(record.name)]
        zone.records["_acme-challenge.loop.test"] = [.alias("_acme-challenge.loop.test")]
        for label in ["_acme-challenge", "_no-such-name"] { zone.records["\(label).wild.test"] = [.alias("web.test")] }
        zone.records[record.name] = [.text("b3RoZXI")]
        let (first, second) = (try NameServer(zone), try NameServer(zone))
        defer { for server in [first, second] { server.stop() } }
        let client = client(asking: [first.address, second.address])
        #expect(try client.recordName(for: "*.shop.test") == record.name)
        #expect(try client.recordName(for: "*.wild.test") == "_acme-challenge.wild.test")
        #expect(try client.recordName(for: "new.test") == "_acme-challenge.new.test")
        #expect(failure { _ = try client.recordName(for: "loop.test") }.contains("form a loop"))
        for server in [first, second] {
            #expect(failure { try client.checkPropagation(of: record) }.contains("\(server.address) does not have"))
            server.change { $0.records[record.name]?.append(.text(record.value)) }
        }
        try client.checkPropagation(of: record)
        second.change { $0.responseCode = 5 }
        #expect(failure { try client.checkPropagation(of: record) }.contains("REFUSED"))
    }

    @Test func theSystemsNameServersFollowTheExplicitOnes() throws {
        let consul = try #require(SocketAddress("127.0.0.1:8600"))
        let sources = DNSConfigurationSources(servers: [consul], resolverFile: "/dev/null", hostsFile: "/dev/null")
        #expect(sources.allServers.map(\.description) == ["127.0.0.1:8600", "127.0.0.1:53"])
    }

    @Test func reportsFailuresOfTheHook() throws {
        try client().add(record)
        #expect(failure { try client(hook: "/bin/false").remove(record) }.hasPrefix("dnsHook /bin/false: "))
        #expect(failure { try client(hook: "/nonexistent").add(record) }.contains("dnsHook /nonexistent"))
        #expect(failure { _ = try client(hook: nil).recordName(for: "shop.test") }.contains("set dnsHook"))
        let unsafe = DNSChallengeRecord(name: "a;b.test", value: record.value)
        #expect(failure { try client().add(unsafe) }.contains("characters"))
    }
}
