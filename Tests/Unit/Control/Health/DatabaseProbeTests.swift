import Control
import Model
import Testing

/// The suite `databases` runs these checks against real servers.
@Suite struct DatabaseProbeTests {
    private static func packet(_ sequence: UInt8, _ start: [UInt8], _ text: String = "") -> [UInt8] {
        [UInt8(start.count + text.utf8.count), 0, 0, sequence] + start + Array(text.utf8)
    }

    private static let greeting = packet(0, [0x0a], "10.11.6-MariaDB\0")
    private static let denial = packet(2, [0xff, 0x15, 0x04], "#28000Access denied")

    private func feed(_ bytes: [UInt8], to probe: inout some HealthProbeExchange) -> HealthProbeResult? {
        for byte in bytes {
            if let result = probe.receive([byte]) { return result }
        }
        return nil
    }

    @Test func mySQLCheckLogsInAndQuits() {
        var probe = MySQLHealthProbe(user: "check")
        let login = probe.takeOutput()
        #expect(feed(Self.greeting, to: &probe) == nil)
        #expect(Int(login[0]) == login.count - 4 && login[3] == 1 && login[36...].starts(with: "check\0\0".utf8))
        #expect(feed(Self.packet(2, [0xfe], "caching_sha2_password\0"), to: &probe) == nil)
        #expect(probe.takeOutput() == [0, 0, 0, 3])
        #expect(feed(Self.packet(4, [0, 0, 0]), to: &probe) == .loggedIn)
        #expect(probe.takeOutput() == [1, 0, 0, 0, 1])
    }

    @Test func mySQLCheckLogsInAfterTheTLSHandshake() {
        var probe = MySQLHealthProbe(user: "check", usesTLS: true)
        #expect(probe.takeOutput().isEmpty)
        #expect(feed(Self.packet(0, [0x0a], "10.11\0conn-nonce--\0\0\u{08}"), to: &probe) == nil)
        let request = probe.takeOutput()
        #expect(probe.awaitsTLS && request.count == 36 && request[5] == 0x8a)
        probe.didStartTLS()
        #expect(probe.takeOutput()[3] == 2)
        #expect(feed(Self.packet(3, [0, 0, 0]), to: &probe) == .loggedIn)
    }

    @Test func mySQLServerWithoutTLSFailsAfterACompleteLogin() {
        var probe = MySQLHealthProbe(user: "check", usesTLS: true)
        let replies = Self.greeting + Self.packet(2, [0, 0, 0])
        #expect(feed(replies, to: &probe) == .unexpectedReply("the server offers no TLS"))
    }

    private static let mySQLReplies: [(bytes: [UInt8], result: HealthProbeResult)] = [
        (greeting + denial, .unexpectedReply("Access denied")),
        (packet(0, [0xff, 0x69, 0x04], "Host is blocked"), .unexpectedReply("Host is blocked")),
        (packet(0, [0xff, 0x10, 0x04], "Too many connections"), .expectedReply),
        (Array("SSH-2.0-OpenSSH\r\n".utf8), .unexpectedReply(nil)),
    ]

    @Test(arguments: mySQLReplies) func mySQLReplyDecides(bytes: [UInt8], result: HealthProbeResult) {
        var probe = MySQLHealthProbe(user: "check")
        #expect(feed(bytes, to: &probe) == result)
    }

    private static func message(_ type: Unicode.Scalar, _ body: String) -> [UInt8] {
        [UInt8(ascii: type), 0, 0, 0, UInt8(body.utf8.count + 4)] + Array(body.utf8)
    }

    private static let postgreSQLReplies: [(bytes: [UInt8], result: HealthProbeResult)] = [
        (message("R", "\0\0\0\nSCRAM-SHA-256\0\0"), .expectedReply),
        ([message("R", "\0\0\0\0"), message("S", "a\0b\0"), message("Z", "I")].flatMap { $0 }, .loggedIn),
        (message("E", "SFATAL\0C57P03\0Mstarting up\0\0"), .unexpectedReply("starting up")),
        (message("E", "SFATAL\0C53300\0Mtoo many clients\0\0"), .expectedReply),
        (Array("HTTP/1.1 400 Bad Request\r\n".utf8), .unexpectedReply(nil)),
    ]

    @Test(arguments: postgreSQLReplies) func postgreSQLReplyDecides(bytes: [UInt8], result: HealthProbeResult) {
        var probe = PostgreSQLHealthProbe(user: "a", database: "b")
        let startup = probe.takeOutput()
        #expect(Int(startup[3]) == startup.count && startup[8...].starts(with: "user\0a\0database\0b\0".utf8))
        #expect(feed(bytes, to: &probe) == result)
        #expect(probe.takeOutput() == (result == .loggedIn ? Self.message("X", "") : []))
    }
}
