import Configuration
import Convert
import Testing

struct AccountingTests {
    @Test(arguments: [
        "http-request deny if { sc_http_req_rate(0) gt 10 }", "http-request lua.check",
        "use_backend %[req.hdr(host),map(/a)]", "reqideny ^Host:\\ a",
        "http-request deny if undefined", "http-request deny if { src -f /missing }",
        "http-request deny if { src office.example.org }",
        "http-request deny if { path_reg (a)\\1 }", "http-request deny if { path_sub %2e }",
        "http-request deny if { url_end .sql }",
        "http-request deny if { hdr(X-Forwarded-For) 10.0.0.1 }", "http-request deny if { path \"/${SECRET}\" }",
        "tcp-request content set-src src",
        "bind :81 interface eth1", "frobnicate", "http-request deny if { urlp(debug) 1 }",
        "http-request deny if { path_reg [|] }",
        "tcp-request connection reject if { src 10.0.0.1 }\n bind :81 accept-proxy",
    ])
    func anUnconvertedRuleOfHAProxyInvalidatesItsListener(line: String) throws {
        let converted = try Converted.haproxy(line)
        #expect(converted.lines(.unconverted) == [5])
        #expect(converted.text.contains("file1:5: "))
        #expect(
            converted.problems.contains { $0.path.hasSuffix("].unconverted") && $0.hint.contains("gwnode convert") })
    }

    @Test(arguments: [
        "if ($invalid_referer) { return 403; }", "auth_request /check;", "proxy_pass http://$backend;",
        "rewrite ^/a/(.*) /b/$1 last;", "allow office;",
        "access_by_lua_block { if a then return end }", "uwsgi_pass 10.0.0.1:1;", "root /srv/$host;",
        "valid_referers none;", "secure_link $arg_a;",
        "root /srv; try_files /a/$uri /b;", "root /srv; error_page 404 = /index.html;", "root /srv; limit_req zone=a;",
        "root /srv; try_files $uri.html =404;", "root /srv; try_files /a.html $uri =404;",
        "root /srv; fastcgi_pass 10.0.0.1:1;", "internal; alias /srv;", "access_by_lua_block { a = '}' -- }\n}",
        "proxy_pass http://10.0.0.1/b;",
    ])
    func anUnconvertedDirectiveOfNginxInvalidatesTheFile(line: String) throws {
        let converted = try Converted.nginx("location /a/ {\n\(line)\n}")
        #expect(!converted.conversion.isComplete)
        #expect(converted.problems.contains { $0.path.hasSuffix("unconverted") })
    }

    @Test func aRuleThatTestsAChangedPathIsUnconverted() throws {
        let converted = try Converted.haproxy(
            "http-request set-path /a%[path]", backend: "http-request deny if { path_beg /a/admin }")
        #expect(converted.lines(.unconverted) == [8])
    }

    @Test func theRulesOfABackendThatOnlyAMapLeadsToAreNotDropped() throws {
        let converted = try Converted(
            "frontend a\n mode http\n bind :80\n use_backend %[path]\nbackend b\n mode http\n http-request deny\n server a 10.0.0.1:80"
        )
        #expect(converted.lines(.unconverted) == [4, 7])
    }

    @Test func aValueThatTheGatewayRefusesIsUnconverted() throws {
        let converted = try Converted(
            "upstream a {\n server 10.0.0.1 weight=5000;\n}\nserver { location / { proxy_pass http://a; } }")
        #expect(converted.lines(.unconverted) == [1])
    }

    @Test func aUserWithTwoPasswordsIsUnconverted() throws {
        let locations = ["a", "b"].map { "location /\($0) { auth_basic on; auth_basic_user_file /\($0); root /srv; }" }
        let text = "server {\n\(locations.joined(separator: "\n"))\n}"
        #expect(try Converted(text, files: ["/a": "admin:one", "/b": "admin:two"]).lines(.unconverted).count == 1)
        #expect(try Converted(text, files: ["/a": "admin:one", "/b": "admin:one"]).conversion.isComplete)
    }

    @Test func addressRulesBehindTheProxyProtocolAreUnconverted() throws {
        #expect(
            try Converted.nginx("listen 80 proxy_protocol;\nlocation / { allow 10.0.0.1; deny all; }").lines(
                .unconverted) == [3])
    }

    @Test func aSectionWithStatisticsKeepsItsServers() throws {
        let converted = try Converted("listen a\n bind :80\n stats enable\n server-template a 2 a.org:80")
        #expect(converted.compact.contains(#"backends: ["a.org:80"]"#))
    }

    @Test(arguments: [
        #"fastcgi_param DB_PASSWORD '{"a":"hunter2"}'; fastcgi_pass a:1; root /srv;"#,
        "proxy_pass http://a; proxy_set_header X-Token $host:hunter2;",
        "proxy_pass http://a/b?key=hunter2;", "return 302 https://a:hunter2@b/;", "return 302 /a?token=hunter2;",
    ])
    func copiesNoPasswordFromALocation(lines: String) throws {
        #expect(try !Converted.nginx("location = /a.php { \(lines) }").everything.contains("hunter2"))
    }

    @Test func copiesNoPassword() throws {
        let converted = try Converted(
            #"""
            userlist staff
                user anna insecure-password hunter2
            listen web
                mode http
                bind :80
                stats auth admin:hunter2
                http-request auth unless { http_auth(staff) }
                http-request deny unless { urlp(token) hunter2 }
                http-request set-header Authorization "Basic hunter2"
                http-response set-header X-Api-Key hunter2
                option httpchk GET /up?password=hunter2
                http-check send hdr Cookie a=hunter2
                server a 10.0.0.1:80 check
            listen redis
                bind :6379
                option tcp-check
                tcp-check send AUTH\ hunter2\r\n
                server a 10.0.0.1:6379 check
            """#,
            "server { listen 81; location / { proxy_pass http://a:hunter2@b; } location /b { proxy_pass http://b; proxy_set_header X-Upstream 'Bearer hunter2'; } }",
            "vrrp_script a { script \"mysql -phunter2\" }\nvrrp_instance a {\n authentication { auth_pass hunter2 }\n track_script { a }\n virtual_ipaddress { 10.0.0.9 }\n}"
        )
        #expect(!converted.everything.contains("hunter2"))
        #expect(converted.conversion.commands.count { $0.hasPrefix("gwnode secrets set") } == 5)
    }

    @Test func textStaysText() throws {
        let converted = try Converted.nginx(#"location "/a\n// b" { return 200 '{host} "\\'; }"#)
        #expect(converted.problems.isEmpty)
        #expect(converted.text.contains(#"body: "{{host} \"\\""#))
        let certificate = try Converted.nginx(
            "listen 443 ssl; ssl_certificate \"/a b;'.pem\"; ssl_certificate_key /k; return 204;")
        #expect(certificate.conversion.commands.contains { $0.contains(#" '/a b;'\''.pem' /k  # a copy"#) })
    }

    @Test func manyRulesThatMultiplyAreUnconverted() throws {
        let rules = (1...2).flatMap { kind in
            (1...40).map { "http-request set-header X-\(kind) \($0) if { req.fhdr(Y-\(kind)) \($0) }" }
        }
        #expect(try Converted.haproxy(rules.joined(separator: "\n")).everything.contains("gives too many routes"))
    }
}
