import Convert
import Testing

struct HAProxyFrontendTests {
    private static let tracking: String =
        "stick-table type ip size 1k store gpc0,http_req_rate(10s)\n http-request track-sc1 src\n"

    @Test(arguments: [
        ("", #"requestLineBytes: "16KiB""#),
        ("timeout client 2h\n timeout http-request 5s", #"timeouts: { body: "2h", write: "2h", tunnel: "2h""#),
        ("bind :443 ssl crt /a.pem alpn http/1.1 no-tls-tickets no-sslv3", #"sessionTickets: false }, http2: false"#),
        ("bind :443 ssl crt /etc/letsencrypt/live/shop.org/both.pem", #"acme: { names: ["shop.org"] }"#),
        ("bind :81\n http-request redirect location http://%[hdr(host)]/a", "http://{host}:{port}/a"),
        ("unique-id-format %ci\n unique-id-header X-ID", #""X-ID": "{requestId}""#),
        ("http-request set-header X-Cert %[ssl_c_der,base64]", #""X-Cert": "{clientCertificate}""#),
        ("http-request set-header X-Port %[dst_port]", #""X-Port": "80""#),
        ("http-request set-header Host a.org", "locations: false"),
        (#"http-response replace-header Set-Cookie (.*) "\1; Secure""#, "cookies: { secure: true }"),
        ("stats uri /stats/\n stats http-request deny", "status: 404"),
        ("http-error status 503 content-type text/plain string Later", #""502": { body: "Later""#),
        (tracking + "http-request deny if { sc_http_req_rate(1) gt 20 }", #"requests: 20, per: "10s""#),
        (tracking + "acl fast sc1_http_req_rate ge 9\n http-request deny if fast METH_PUT", #"rateLimits: ["www"]"#),
    ])
    func converts(lines: String, expected: String) throws {
        let converted = try Converted.haproxy(lines)
        #expect(converted.compact.contains(expected))
        #expect(converted.problems.isEmpty)
    }

    @Test(arguments: [
        "maxconn 50", "rate-limit sessions 10", "option forwardfor if-none", "stats uri /stats",
        "bind :443 ssl crt /a.pem ssl-min-ver TLSv1.0", "errorfile 503 /missing.http",
        "http-response set-header X-Origin %[req.hdr(origin)]",
    ])
    func reports(line: String) throws {
        let converted = try Converted.haproxy(line)
        #expect(converted.lines(.reported).contains(5))
        #expect(converted.conversion.isComplete)
    }

    @Test(arguments: [
        "bind :::81 v6only", "http-request set-path %[path,regsub(/a/,/)]",
        "http-request deny if { var(txn.a) -m str /a }\n http-request set-var(txn.a) path",
        "http-request deny if { sc_http_req_rate(0) gt 20 }\n" + tracking,
        "http-response set-header Access-Control-Allow-Origin %[capture.req.hdr(0)]",
    ])
    func leavesUnconverted(lines: String) throws {
        #expect(try Converted.haproxy(lines).lines(.unconverted) == [5])
    }

    @Test func raisedGlobalLimitsStayRaised() throws {
        let converted = try Converted(
            "global\n tune.bufsize 65536\n maxconn 100000\n no strict-limits\nfrontend a\n mode http\n bind :80")
        #expect(converted.compact.contains(#"headBytes: "64KiB", responseHeadBytes: "64KiB""#))
        #expect(converted.nodeFileKeysExceptListen == ["limits: { connections: 100000 },"])
        #expect(converted.conversion.isComplete)
    }

    @Test func aRangeKeepsItsPorts() throws {
        let converted = try Converted("listen a\n bind :3000-3010\n server a 10.0.0.1")
        #expect(converted.compact.contains("keepPort: true"))
        #expect(converted.problems.isEmpty)
    }

    @Test(arguments: [("", false), ("{ req.ssl_sni a.org }", true)])
    func onlyAServerNameTellsTLSFromOtherProtocols(test: String, isComplete: Bool) throws {
        let converted = try Converted(
            """
            listen vpn
                bind :443
                use_backend web if { req.ssl_hello_type 1 } \(test)
                server a 10.0.0.1:1194
            backend web
                server a 10.0.0.1:443
            """)
        #expect(converted.conversion.isComplete == isComplete)
    }

    @Test(arguments: [("/a.pem\n/b.pem [alpn h2] b.org", true), ("/a.pem\n/b.pem [verify required]", false)])
    func readsAListOfCertificates(list: String, isComplete: Bool) throws {
        let converted = try Converted("frontend a\n mode http\n bind :443 ssl crt-list /list", files: ["/list": list])
        #expect(converted.conversion.isComplete == isComplete)
        #expect(converted.compact.contains(#"certificates: ["a", "b"]"#) == isComplete)
    }

    @Test(arguments: [
        ("503", #""503": { body: "${file:error-503.html}", type: "text/plain" }"#),
        ("200", #"respond: { status: 200, body: "${file:error-503.html}""#),
    ])
    func anEditedErrorFileIsKept(status: String, expected: String) throws {
        let path = "/etc/haproxy/errors/503.http"
        let text = "http-errors site\n errorfile 503 \(path)\nfrontend a\n mode http\n bind :80\n errorfiles site"
        let converted = try Converted(
            text, files: [path: "HTTP/1.0 \(status) A\r\nContent-Type: text/plain\r\n\r\nLater"])
        #expect(converted.compact.contains(expected))
        #expect(converted.conversion.isComplete)
        #expect(try Converted(text).lines(.dropped) == [2])
    }
}
