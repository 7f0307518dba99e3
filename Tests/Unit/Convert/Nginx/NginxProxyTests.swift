import Convert
import Testing

struct NginxProxyTests {
    private static let zones: String = """
        limit_req_zone $binary_remote_addr zone=rate:1m rate=30r/m; limit_conn_zone $remote_addr zone=open:1m; \
        limit_req_zone $http_x_forwarded_for zone=chain:1m rate=1r/s;
        """

    /// The lines are the second line of the file.
    private func convert(_ lines: String, target: String = "http://10.0.0.1") throws -> Converted {
        try Converted(
            "\(Self.zones) server { listen 8080; server_name a.org; location /a/ {\n\(lines)\nproxy_pass \(target); } }"
        )
    }

    @Test(arguments: [
        ("", #"keepAlive: "0s""#), ("", #"remove: ["Server", "X-Accel-*"]"#), ("", #"locations: "backend""#),
        ("proxy_pass_header Server;", #"remove: ["X-Accel-*"]"#),
        ("proxy_redirect off;", "locations: false"),
        ("proxy_set_header Host $host; proxy_cookie_flags ~ secure;", "cookies: { secure: true }"),
        ("rewrite ^/a/(.*) /$1 break;", #"remove: ["X-Forwarded-Prefix"]"#),
        ("proxy_buffer_size 128k;", #"responseHeadBytes: "128KiB""#),
        ("proxy_read_timeout 1d;", #"tunnel: "24h""#), ("proxy_send_timeout 300;", #"idle: "5m""#),
        ("client_body_timeout 300;", #"body: "5m""#),
        ("proxy_next_upstream error http_503;", "statuses: [503]"), ("proxy_next_upstream off;", "retries: 0"),
        ("proxy_next_upstream_tries 2;", "retries: 1"),
        ("add_header A b;", #""200-399": { add: { A: "b" } }"#),
        ("add_header A 'b\n c' always;", #"{ add: { A: "b c" }, remove"#),
        ("expires 0;", "max-age=0"), ("more_set_headers 'A: b';", #"set: { A: "b" }"#),
        ("set $p a; set $p '${p} b'; add_header A $p;", #"A: "a b""#),
        ("proxy_set_header A $server_port;", #"A: "8080""#), ("proxy_set_header A $proxy_host;", #"A: "10.0.0.1""#),
        ("auth_basic a; auth_basic_user_file /a;", #"Authorization: "{header}[Authorization]""#),
        ("proxy_cookie_path / '/; Secure';", "cookies: { secure: true }"),
        ("proxy_cookie_flags ~ httponly;", "cookies: { httpOnly: true }"),
        ("limit_req zone=rate burst=4 nodelay;", #"requests: 30, per: "1m", burst: 5"#),
        ("limit_conn open 7;", "concurrent: 7"), ("limit_conn open 7;", #"rateLimits: ["open"]"#),
        ("proxy_cache a; proxy_cache_valid any 5m;", #"cache: { lifetime: "5m" }"#),
        ("proxy_cache a; proxy_cache_valid 200 1d;", #"cache: { lifetime: "1m" }"#),
    ])
    func converts(lines: String, expected: String) throws {
        let converted = try convert(lines)
        #expect(converted.compact.contains(expected))
        #expect(converted.problems.isEmpty)
    }

    @Test(arguments: [
        "proxy_pass_request_body on;", "fastcgi_max_temp_file_size 0;", "ssi off;", "proxy_buffer_size 8k;",
    ])
    func dropsWhatTheGatewayDoesAnyway(line: String) throws { #expect(try convert(line).lines(.dropped).contains(2)) }

    @Test(arguments: [
        "proxy_next_upstream http_404;", "proxy_ignore_client_abort on;", "limit_req zone=rate burst=4;", "expires $a;",
        "proxy_redirect http:// https://;", "proxy_cookie_flags ~ samesite=lax;", "proxy_set_header A $args;",
        "proxy_set_header A $remote_user;", "proxy_set_header Upgrade websocket;", "client_max_body_size 0;",
        "proxy_set_header X-Sendfile-Type X-Accel-Redirect;",
    ])
    func reports(line: String) throws { #expect(try convert(line).lines(.reported).contains(2)) }

    @Test(arguments: [
        "proxy_pass_request_body off;", "ssi on;", "sub_filter a b;", "set $args a=1;", "limit_req zone=chain;",
        "proxy_cookie_path /b /c;", "add_header Access-Control-Allow-Origin $allowed;",
        "auth_basic $realm; auth_basic_user_file /a;",
    ])
    func leavesUnconverted(line: String) throws { #expect(try convert(line).lines(.unconverted) == [2]) }

    @Test(arguments: ["proxy_cache_key $uri$cookie_id;", "proxy_no_cache $http_x_user;", "proxy_cache_bypass $skip;"])
    func cachesNothingThatDependsOnTheClient(line: String) throws {
        let converted = try convert("proxy_cache a; proxy_cache_valid 1m; \(line)")
        #expect(!converted.compact.contains("cache:"))
        #expect(converted.lines(.reported).contains(2))
    }

    @Test func aVariableThatAnIfSetsIsNoConstant() throws {
        #expect(try convert("set $b one;", target: "http://$b").compact.contains("one:80"))
        #expect(
            try convert("set $b one; if ($http_a) { set $b two; }", target: "http://$b").lines(.unconverted).contains(3)
        )
    }

    @Test func constantsCannotMultiply() throws {
        let doublings = String(repeating: "set $b $b$b;", count: 60)
        #expect(try !convert("set $b a; \(doublings)", target: "http://$b").conversion.isComplete)
    }

    @Test func aRequestThatTimesOutGoesToAnotherBackend() throws {
        let site = "upstream a { server a:1; server b:1; } server { location / { proxy_pass http://a; } }"
        let converted = try Converted("proxy_read_timeout 5; \(site)")
        #expect(converted.compact.contains(#"tryTimeout: "5s""#) && converted.problems.isEmpty)
        #expect(try !Converted("proxy_next_upstream error; \(site)").text.contains("tryTimeout"))
    }

    @Test func redirectsToABackendsNameAreReportedUnlessItIsTheHost() throws {
        #expect(try convert("proxy_set_header Host $host;", target: "http://app:81").lines(.reported) == [3])
        #expect(try convert("", target: "http://app:81").lines(.reported).isEmpty)
    }

    @Test(arguments: [("/a/", [3]), ("/", [3]), ("$uri$is_args$args", [3]), ("$request_uri", []), ("", [])])
    func aPathThatNginxNormalizesIsReported(uri: String, lines: [Int]) throws {
        #expect(try convert("", target: "http://10.0.0.1\(uri)").lines(.reported) == lines)
    }

    @Test func largeUploadsGetDiskSpace() throws {
        #expect(try convert("client_max_body_size 20g;").everything.contains(#"diskBytes: "40GiB""#))
        #expect(try convert("client_max_body_size 20g; proxy_request_buffering off;").nodeFileKeysExceptListen.isEmpty)
    }

    @Test func aBackendGetsTheOnlyNameOfItsServer() throws {
        let converted = try convert("proxy_ssl_server_name on; proxy_ssl_name $host;", target: "https://10.0.0.1")
        #expect(converted.compact.contains(#"serverName: "a.org""#))
    }

    @Test func settingsBesideAnUnconvertedBackendStay() throws {
        let converted = try convert("proxy_set_header A b; client_max_body_size 9m;", target: "http://$host")
        #expect(converted.compact.contains(#"A: "b""#) && converted.compact.contains("9MiB"))
        #expect(converted.lines(.unconverted) == [3])
    }
}
