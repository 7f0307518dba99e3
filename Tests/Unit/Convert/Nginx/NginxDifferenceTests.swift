import Convert
import Testing

struct NginxDifferenceTests {
    private static let underscores: String = "underscores_in_headers on;"
    private static let guardedPage: String = "location = /index.html { allow 10.0.0.1; deny all; }"

    @Test(arguments: [
        ("location / { proxy_pass http://localhost:3000; }", #"type: "tcp""#),
        ("location / { proxy_pass http://[::1]:3000; }", #"type: "none""#),
        ("\(underscores) if ($http_a_b = old) { return 403; }", #""a_b": "old""#),
        ("\(underscores) return 200 $http_a_b;", "{header}[a-b]{header}[a_b]"),
        ("\(underscores) return 200 $http_user_agent;", #""{header}[user-agent]""#),
        ("if ($http_a = old) { return 403; }", "only the first is tested"),
        ("return 302 http://$http_host/a;", "http://{host}:{port}/a"),
        ("listen 8080; return 302 http://$http_host/a;", "http://{host}/a"),
        ("error_page 404 @a; location @a { return 404 $http_host; }", "{header}[host]"),
        ("location / { try_files $uri /index.html; } \(guardedPage)", "all paths without a dot"),
        (#"location ~ \.wasm\.gz$ { default_type application/wasm; }"#, #"gz: "application/wasm""#),
        ("location /a/ { default_type text/plain; }", "keep their own types"),
        (#"location / { try_files $uri $uri.html =404; } location ~ ^/a\.html$ { return 404; }"#, "pathReadings: []"),
    ])
    func behaviourIsKeptOrReported(lines: String, expected: String) throws {
        let converted = try Converted.nginx("root /srv/a; \(lines)")
        #expect(converted.everything.contains(expected))
        #expect(converted.problems.isEmpty)
    }

    @Test(arguments: [
        "return 302 /there;", "rewrite ^ /b last;", "if ($http_a) { return 403; }", "limit_except GET { deny all; }",
    ])
    func aHiddenLocationNeedsNoDecision(lines: String) throws {
        let converted = try Converted.nginx("location ^~ / { return 204; }\nlocation ~ js$ { \(lines) }")
        #expect(converted.lines(.unconverted).isEmpty && converted.problems.isEmpty)
        #expect(converted.everything.contains("nginx never chooses this location"))
    }

    @Test func linksOutOfStandardRootsAreMentioned() throws {
        #expect(try Converted.nginx("root /var/www/a;").conversion.reminders.contains { $0.contains("Symbolic links") })
    }

    @Test func remoteTCPBackendsStayUnchecked() throws {
        let converted = try Converted("stream { server { listen 1; proxy_pass db:3306; } }")
        #expect(converted.compact.contains(#"type: "none""#) && converted.everything.contains("only with `health`"))
    }
}
