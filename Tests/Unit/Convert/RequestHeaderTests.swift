import Convert
import Testing

struct RequestHeaderTests {
    private func convert(_ header: String, server: String = "") throws -> Converted {
        try Converted.nginx("\(server) location / { proxy_pass http://10.0.0.1;\nproxy_set_header \(header); }")
    }

    @Test(arguments: [
        ("X-Real-IP $remote_addr", Directive.Outcome.dropped), ("X-Real-IP $http_cf_connecting_ip", .reported),
        ("X-Forwarded-For $proxy_add_x_forwarded_for", .reported), ("X-Forwarded-For ''", .reported),
        ("X-Forwarded-Proto $scheme", .dropped), ("X-Forwarded-Proto http", .converted),
        ("Origin $http_origin", .dropped), ("Host $http_host", .dropped), ("Host $host:$server_port", .reported),
        ("X_Forwarded_Proto https", .reported), ("Authorization $token", .unconverted),
    ])
    func theValueDecidesTheOutcome(header: String, outcome: Directive.Outcome) throws {
        let converted = try convert(header)
        #expect(converted.lines(outcome).contains(3))
        #expect(!converted.compact.contains("set:"))
    }

    @Test(arguments: [
        ("X-Forwarded-Proto https", #""X-Forwarded-Proto": "https""#),
        ("Forwarded for=$remote_addr", #"Forwarded: "for={client}""#),
        ("X-Request-Id $http_x_request_id", #"requestId: "keep""#),
    ])
    func aValueThatTheGatewayWouldNotSendIsKept(header: String, expected: String) throws {
        let converted = try convert(header)
        #expect(converted.compact.contains(expected))
        #expect(converted.problems.isEmpty)
    }

    @Test func aTrustedProxyDoesNotSilentlyReplaceTheHostOrScheme() throws {
        let trust = "set_real_ip_from 10.0.0.0/8;"
        let converted = try convert("X-Forwarded-Host $host", server: trust)
        #expect(converted.compact.contains(#""X-Forwarded-Host": "{host}""#) && converted.problems.isEmpty)
        #expect(try !convert("X-Forwarded-Host $host").compact.contains("X-Forwarded-Host"))
        #expect(try convert("X-Forwarded-Proto $scheme", server: trust).lines(.reported).contains(3))
    }

    @Test func aValueThatMayBeEmptyIsReported() throws {
        #expect(try convert("X-Tenant $http_x_customer").lines(.reported).contains(3))
        #expect(try convert("X-Site $http_host").lines(.converted).contains(3))
    }

    @Test func aConditionalSchemeOverridesAFixedOne() throws {
        let rule = "http-request set-header X-Forwarded-Proto"
        let converted = try Converted.haproxy("bind :443 ssl crt /a.pem\n\(rule) http\n\(rule) https if { ssl_fc }")
        #expect(converted.conversion.isComplete && !converted.compact.contains("X-Forwarded-Proto"))
    }

    @Test(arguments: [
        ("server { location / { proxy_pass http://a; } }", 1),
        (
            "server { location / { proxy_pass http://a; proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for; } }",
            1
        ),
        ("server { location / { fastcgi_pass a:1; fastcgi_param SCRIPT_FILENAME /srv/index.php; } }", 1),
        ("listen a\n mode http\n bind :80\n server a a:1", 1),
        ("listen a\n mode tcp\n bind :80\n server a a:1", 0),
        ("server { set_real_ip_from 10.0.0.1; location / { proxy_pass http://a; } }", 0),
        ("server { root /srv; }", 0),
    ])
    func aProxyInFrontIsMentionedOnceIfBackendsWouldLoseItsHeaders(file: String, count: Int) throws {
        let conversion = try Converted(file).conversion
        let notes = conversion.reminders + conversion.directives.flatMap(\.notes)
        #expect(notes.count { $0.contains("another proxy is in front") } == count)
    }

    @Test func theChainNeedsANoteOnlyWithoutTrustedProxies() throws {
        let header = "X-Forwarded-For $proxy_add_x_forwarded_for"
        #expect(try convert(header).everything.contains("`clients.trustedProxies`"))
        let trusting = try convert(header, server: "set_real_ip_from 10.0.0.0/8; real_ip_header X-Forwarded-For;")
        #expect(trusting.lines(.dropped).contains(3))
    }
}
