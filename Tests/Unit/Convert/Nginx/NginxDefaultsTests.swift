import Convert
import Testing

struct NginxDefaultsTests {
    private func convert(_ lines: String = "", upstream: String = "server 10.0.0.1;") throws -> Converted {
        try Converted("upstream a { \(upstream) } server { \(lines) location / { proxy_pass http://a; } }")
    }

    @Test(arguments: [
        ("", #"head: "1m""#), ("", "minimumBytesPerSecond: 0"), ("", #"connect: "1m""#), ("", #"requestId: "keep""#),
        ("client_header_timeout 5;", #"head: "10s""#), ("client_header_timeout 20;", #"head: "20s""#),
        ("proxy_set_header X-Trace $request_id;", #"requestId: "create""#),
        ("proxy_set_header X-Request-ID '';", #"requestId: "create""#),
    ])
    func aDefaultAppliesUnlessALineReplacesIt(lines: String, expected: String) throws {
        let converted = try convert(lines)
        #expect(converted.compact.contains(expected))
        #expect(converted.problems.isEmpty)
    }

    @Test(arguments: [
        ("server 10.0.0.1;", 0), ("server unix:/run/a;", 0), ("server 10.0.0.1; keepalive 8;", 1), ("server app;", 1),
        ("server a; server b; server c weight=2; server d backup; server e down;", 3),
    ])
    func eachBackendIsTriedOnce(upstream: String, retries: Int) throws {
        #expect(try convert(upstream: upstream).compact.contains("retries: \(retries)"))
    }

    @Test func differencesInBalancingAreReported() throws {
        let converted = try convert(upstream: "ip_hash; server a; server b;")
        #expect(converted.everything.contains("/24") && converted.everything.contains("1.5 s"))
        #expect(!converted.compact.contains("connect:"))
    }

    @Test func streamsKeepTheirConnections() throws {
        let converted = try Converted("stream { server { listen 1; proxy_pass a:1; } }")
        #expect(converted.compact.contains(#"closeConnectionsAfter: "never""#))
    }
}
