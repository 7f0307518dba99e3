import HTTP
import Model
import Posix
import Proxy
import Testing

@testable import GatewayTestKit

@Suite struct PassthroughTests {
    /// Each pattern gets an upstream whose backend sends the pattern, and then all that it has received.
    private func configuration(_ patterns: [HostPattern]) throws -> GatewayConfiguration {
        var configuration = TCPGateway.configuration([])
        for pattern in patterns {
            let backend = try TestBackend { socket, _ in
                try socket.send("\(pattern)\n")
                try socket.send(try socket.readToEnd())
            }
            configuration.upstreams.append(
                Upstream(
                    name: "\(pattern)", backends: [Backend(address: backend.address)], health: nil,
                    timeouts: TestGateway.timeouts))
        }
        let upstreams = Dictionary(uniqueKeysWithValues: patterns.map { ($0, "\($0)") })
        configuration.listeners[0].forwarding = TCPForwarding(.byServerName(upstreams))
        configuration.clients.timeouts.requestHead = .seconds(600)
        return configuration
    }

    private func pattern(for bytes: [UInt8], _ gateway: TCPGateway, byteByByte: Bool = false) throws -> String {
        let client = try gateway.connect()
        if byteByByte {
            for byte in bytes {
                // The counter includes the bytes that the worker has put back, and shows that it has read this one.
                let before = gateway.base.pool.statistics.bytesReceived
                try client.send([byte])
                try #require(gateway.base.wait { gateway.base.pool.statistics.bytesReceived > before })
            }
        } else {
            try client.send(bytes)
        }
        let pattern = try client.readLine()
        client.shutdownWrite()
        #expect(try client.readToEnd().isSame(as: bytes))
        return pattern
    }

    @Test(arguments: EngineHarness.engines) func theMostSpecificNameWins(engine: IOEngineKind) throws {
        let patterns: [HostPattern] = [.exact("a.test"), .wildcard("test"), .wildcard("a.test"), .any]
        let gateway = try TCPGateway(try configuration(patterns), engine: engine)
        let expected: [(String?, String)] = [
            ("A.test", "a.test"), ("b.test", "*.test"), ("x.y.a.test", "*.a.test"), ("ba.test", "*.test"),
            ("test", "*"), (".test", "*"), (nil, "*"),
        ]
        for (name, match) in expected { #expect(try pattern(for: TestClientHello.bytes(name), gateway) == match) }
        #expect(try pattern(for: Array("SSH-2.0".utf8), gateway) == "*")
    }

    @Test(arguments: EngineHarness.engines) func aClientHelloMayArriveInAnyPieces(engine: IOEngineKind) throws {
        let gateway = try TCPGateway(try configuration([.exact("a.test"), .any]), engine: engine)
        let message = TestClientHello.message(names: ["a.test"])
        #expect(try pattern(for: TestClientHello.records(message, of: 30), gateway, byteByByte: true) == "a.test")
        #expect(try pattern(for: TestClientHello.records(message, of: 1), gateway) == "a.test")
        let long = TestClientHello.bytes("a.test", padding: 16 << 10)
        #expect(try pattern(for: long, gateway) == "a.test")
        #expect(try pattern(for: long + [UInt8].counting(by: 7, count: 100_000), gateway) == "a.test")
    }

    @Test(arguments: EngineHarness.engines) func resetsClientsThatMatchNothing(engine: IOEngineKind) throws {
        let gateway = try TCPGateway(try configuration([.exact("a.test")]), engine: engine)
        #expect(gateway.resets(after: TestClientHello.bytes("b.test")))
        #expect(gateway.resets(after: TestClientHello.bytes(nil)))
        #expect(gateway.hasEnded(.unknownServerName, count: 2))
        #expect(gateway.resets(after: Array("GET /".utf8)))
        #expect(gateway.resets(after: Array(TestClientHello.bytes("a.test", padding: 60_000).dropLast())))
        #expect(gateway.hasEnded(.invalidClientHello, count: 2))
        #expect(gateway.base.pool.statistics.backendConnects == 0)
    }

    @Test func resetsASilentClient() throws {
        var configuration = try configuration([.any])
        configuration.clients.timeouts.requestHead = .milliseconds(30)
        let gateway = try TCPGateway(configuration)
        #expect(gateway.resets())
        #expect(gateway.hasEnded(.handshakeTimeout))
    }

    @Test func aMoveResetsAClientWithoutAClientHello() throws {
        let gateway = try TCPGateway(try configuration([.any]))
        let client = try gateway.connect()
        try client.send([22])
        try #require(gateway.base.wait { gateway.base.pool.statistics.bytesReceived > 0 })
        let departing = gateway.base.pool.announceDeparture(from: [gateway.address.ip], migrates: true)
        gateway.base.pool.depart(departing, DepartureLimits(idleDeadline: .now()))
        #expect(gateway.hasEnded(.addressMoved))
        withExtendedLifetime(client) {}
    }

    @Test func aRealHandshakeReachesTheBackend() throws {
        let pki = try TestPKI()
        var configuration = try configuration([])
        configuration.upstreams[0].backends = [Backend(address: try TestBackend.echoing(tls: try pki.server()).address)]
        configuration.listeners[0].forwarding = TCPForwarding(.byServerName([.exact("test"): "main"]))
        let gateway = try TCPGateway(configuration)
        let client = try gateway.connect()
        try client.startTLS(TLSTestPeer(try pki.client("test")))
        #expect(try client.exchange("secret") == "secret")
        #expect(gateway.base.pool.statistics.handshakes == 0)
    }

    @Test func recordsConnectionsLikeRequests() throws {
        let gateway = try TCPGateway(try configuration([.exact("a.test")]))
        let start = try gateway.base.follow()
        _ = try pattern(for: TestClientHello.bytes("a.test"), gateway)
        #expect(gateway.hasEnded(.closed) && gateway.resets(after: TestClientHello.bytes("b.test")))
        let served = try gateway.base.records(1, ["upstream": "a.test"], after: start)[0]
        #expect(served.protocol == "TCP" && served.route == "tcp" && served.attempts.map(\.result) == ["connected"])
        let refused = try gateway.base.records(1)[0]
        #expect(refused.host == "b.test" && refused.reason == "unknown-server-name")
    }

    @Test(arguments: [AccessLogFormat.combined, .json]) func logsEachConnection(format: AccessLogFormat) throws {
        let log = try TestLog(format)
        let configuration = try configuration([.exact("a.test")])
        let gateway = try TCPGateway(configuration, options: log.options)
        let hello = TestClientHello.bytes("a.test")
        _ = try pattern(for: hello, gateway)
        #expect(gateway.hasEnded(.closed))
        #expect(gateway.resets(after: TestClientHello.bytes("b.test")))
        let lines = try log.lines(2, gateway.base)
        try #require(lines.count == 2)
        let (backend, sent) = (configuration.upstreams[1].backends[0].address, hello.count + 7)
        if format == .json {
            #expect(lines.allSatisfy { (try? JSON5Parser.parse(Array($0.utf8))) != nil })
            #expect(lines[0].hasPrefix(#"{"protocol":"TCP","listener":"tcp","bytesReceived":\#(hello.count),"#))
            #expect(lines[0].contains(#""host":"a.test","status":200,"bytes":\#(sent),"complete":true"#))
            #expect(lines[1].contains(#""reason":"unknown-server-name""#))
        } else {
            #expect(lines[0].contains(#"] "TCP tcp a.test" 200 \#(sent) "-" "-" \#(backend) "#))
            #expect(lines[0].hasSuffix(" \(hello.count) closed"))
            #expect(lines[1].contains(#""TCP tcp b.test" 404 0 "#) && lines[1].hasSuffix(" 0 unknown-server-name"))
        }
    }
}
