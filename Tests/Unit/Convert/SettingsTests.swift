import Convert
import Testing

/// Covers what the comparison with the original programs cannot observe in a single request.
struct SettingsTests {
    @Test(arguments: [
        ("", #"health: { type: "none" }"#),
        ("default-server check", #"health: { interval: "2s", fall: 3, lastResort: false }"#),
        (
            "option httpchk\n default-server check port 81 rise 1",
            #"type: "http", method: "OPTIONS", path: "/", port: 81"#
        ),
        ("option httpchk GET /\n http-check expect ! rstatus ^5\n default-server check", #"statuses: ["200-499"]"#),
        (
            "option tcp-check\n tcp-check send PING\\r\\n\n tcp-check expect string +PONG\n tcp-check send info\\r\\n\n tcp-check expect string role:master\n default-server check",
            #"send: "PING\r\ninfo\r\n", expect: "role:master""#
        ),
        (
            "timeout connect 1500\n timeout server 0",
            #"timeouts: { connect: "1500ms", response: "168h", idle: "168h" }"#
        ),
        ("balance source\n cookie SRV insert dynamic", #"sticky: { cookie: "SRV" }"#),
        (
            "default-server ssl ca-file /ca.pem sni str(a.example.org) send-proxy-v2",
            #"tls: { authority: "/ca.pem", serverName: "a.example.org" }, proxyProtocol: "v2""#
        ),
        ("server b 10.0.0.2:80 backup\n server c 10.0.0.3:80 backup", #"algorithm: "failover""#),
    ])
    func convertsABackendOfHAProxy(lines: String, expected: String) throws {
        let converted = try Converted.haproxy("", backend: lines)
        #expect(converted.compact.contains(expected))
        #expect(converted.problems.isEmpty)
    }

    @Test(arguments: [
        ("", #"buffering: true"#), ("", #"bodyBytes: "1m""#), ("client_max_body_size 0;", #"bodyBytes: "1024TiB""#),
        ("proxy_buffering off;", "buffering: { requests: true, responses: false }"),
        ("proxy_buffering off; proxy_request_buffering off;", "buffering: false"),
        ("proxy_read_timeout 90;", #"response: "90s""#),

    ])
    func convertsALocationOfNginx(lines: String, expected: String) throws {
        let converted = try Converted(
            "server { location / { proxy_pass http://10.0.0.1; \(lines) } }"
        )
        #expect(converted.compact.contains(expected))
        #expect(converted.problems.isEmpty)
    }

    @Test func aServerThatSharesItsPortAsksForCertificatesOnItsRoutes() throws {
        let tls = "listen 443 ssl; ssl_certificate /a.pem; ssl_certificate_key /a.pem; return 204;"
        let converted = try Converted(
            "server { \(tls) }\nserver { server_name b.org; ssl_client_certificate /ca.pem; ssl_verify_client on; \(tls) }"
        )
        #expect(converted.compact.contains(#"mode: "optional""#))
        #expect(converted.compact.contains(#"host: "b.org", path: "/", clientSubjects: ["*"]"#))
    }

    @Test func theMetricsOfHAProxyDoNotReachABackend() throws {
        let converted = try Converted.haproxy("http-request use-service prometheus-exporter if { path /metrics }")
        #expect(converted.compact.contains(#"path: "/metrics", pathType: "exact", respond: { status: 404 }"#))
    }

    @Test func aServerWithoutAPortGetsThatOfEachFrontend() throws {
        let frontends = [81, 82].map { "frontend f\($0)\n bind :\($0)\n default_backend b\n" }
        let text = try Converted(frontends.joined() + "backend b\n server a 10.0.0.1").text
        #expect(text.contains("10.0.0.1:81") && text.contains("10.0.0.1:82"))
    }

    @Test func aServerWithoutACheckStaysTheLastResort() throws {
        #expect(try Converted.haproxy("", backend: " server b 10.0.0.2:80 check").text.contains("lastResort: true"))
        #expect(try !Converted.haproxy("", backend: " server b 10.0.0.2:80 check port 8008").conversion.isComplete)
    }
}
