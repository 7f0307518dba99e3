import Convert
import Testing

struct HAProxyBackendTests {
    @Test(arguments: [
        ("", #"timeouts: { response: "168h", idle: "168h" }"#),
        ("timeout server 15min", #"response: "15m""#),
        ("server b 10.0.0.2:80", "ejection: { maximumPercent: 0 }"),
        ("default-server check observe layer7 error-limit 4", "consecutiveFailures: 4"),
        ("default-server maxconn 5\n timeout connect 3s", #"requestsPerBackend: 5, queue: 100000, queueTimeout: "3s""#),
        ("default-server on-marked-down shutdown-sessions", #"closeConnectionsAfter: "0s""#),
        ("option http-server-close", #"keepAlive: "0s""#),
        ("option abortonclose", #"halfClose: "abort""#),
        ("retry-on conn-failure 503 404", "statuses: [503]"),
        ("compression algo gzip\n compression type text/ font/woff", #"types: ["text/*", "font/woff"]"#),
        ("stick-table type ip size 1k\n stick on src", #"algorithm: "ip-hash""#),
        ("stick on dst", #"algorithm: "failover""#),
        ("cookie S insert dynamic secure attr SameSite=None", #"cookie: "S", secure: true, sameSite: "none""#),
        ("server-template b 3 _http._tcp.app.internal", #"service: "_http._tcp.app.internal""#),
        ("default-server ssl ca-file /ca.pem", #"tls: { authority: "/ca.pem", verify: "chain" }"#),
        ("default-server ssl ca-file /ca.pem verifyhost a.org sni str(b.org)", #"serverName: "b.org""#),
        ("default-server ssl verify none alpn h2", #"protocol: "auto""#),
        ("http-request set-header Host a.org\n default-server ssl sni req.hdr(Host)", #"serverName: "a.org""#),
    ])
    func converts(lines: String, expected: String) throws {
        let converted = try Converted.haproxy("", backend: lines)
        #expect(converted.compact.contains(expected))
        #expect(converted.problems.isEmpty)
    }

    @Test(arguments: [
        ("option httpchk\n http-check connect ssl port 81", "port: 81, tls: { verify: false }"),
        ("option httpchk\n http-check connect\n default-server ssl", "tls: false"),
        ("default-server ssl check-sni a.org", #"health: { tls: { serverName: "a.org", verify: false }"#),
        ("default-server port 80 send-proxy check-send-proxy", "health: { interval"),
        ("option httpchk GET / HTTP/1.1 a.org", #"host: "a.org""#),
        ("option httpchk\n http-check expect rstring up", #"statuses: ["200-599"], expect: "up""#),
        (
            "option httpchk\n http-check expect status 200-204\n http-check expect ! status 202",
            #"["200-201", "203-204"]"#
        ),
        ("option tcp-check\n tcp-check connect port 81\n tcp-check expect binary 00ff", #"{ hex: "00ff" }, port: 81"#),
        ("option httpchk\n option redis-check\n http-check expect status 200", #"expect: "+PONG""#),
        ("option external-check\n external-check command /bin/check", #"type: "program", name: "app""#),
    ])
    func convertsACheck(lines: String, expected: String) throws {
        let converted = try Converted.haproxy("", backend: "default-server check verify none\n\(lines)")
        #expect(converted.compact.contains(expected))
        #expect(converted.problems.isEmpty)
    }

    @Test(arguments: [
        ("default-server ssl verify none sni req.hdr(host)", "cannot come from the request"),
        ("default-server ssl verify none force-tlsv10", "before TLS 1.2"),
        ("default-server check addr 10.0.0.9", "another address"),
        ("default-server check port 81 check-send-proxy", "PROXY header only"),
        ("default-server check\n option tcp-check\n tcp-check connect\n tcp-check connect port 81", "use a program"),
        ("default-server check\n option httpchk\n http-check expect ! string down", "use a program"),
    ])
    func leavesUnconverted(lines: String, advice: String) throws {
        let converted = try Converted.haproxy("", backend: lines)
        #expect(!converted.conversion.isComplete)
        #expect(converted.text.contains(advice))
    }

    @Test(arguments: [("option httpclose\n no option httpclose", #""0s""#), ("cookie S insert", "sticky")])
    func writesNothingForALineWithoutEffect(lines: String, unexpected: String) throws {
        #expect(try !Converted.haproxy("", backend: lines).compact.contains(unexpected))
    }

    @Test func aFullDatabaseDoesNotOverflowToItsBackup() throws {
        let converted = try Converted(
            "listen db\n bind :1\n default-server check maxconn 9\n server a 10.0.0.1\n server b 10.0.0.2 backup")
        #expect(converted.compact.contains(#"algorithm: "failover""#))
    }

    @Test func aSocketLiesInTheChroot() throws {
        let converted = try Converted("global\n chroot /jail\nlisten a\n bind :1\n server a /app.sock")
        #expect(converted.compact.contains("unix:/jail/app.sock"))
    }

    @Test(arguments: [("10.0.0.53:8600", [#"nameServers: ["10.0.0.53:8600"],"#]), ("127.0.0.11:53", [])])
    func resolversBecomeNameServers(address: String, keys: [String]) throws {
        let converted = try Converted(
            "resolvers r\n nameserver a \(address)\n hold valid 1s\nlisten a\n bind :1\n server a app:1 resolvers r")
        #expect(converted.nodeFileKeysExceptListen == keys)
        #expect(converted.conversion.isComplete)
    }
}
