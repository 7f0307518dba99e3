import Convert
import Testing

struct NginxListenerTests {
    private static let tls: String = "listen 443 ssl; ssl_certificate /a.pem; ssl_certificate_key /a.pem; return 204;"
    private static let verify: String = "ssl_client_certificate /ca.pem; ssl_verify_client on;"

    @Test(arguments: [
        (
            "server { listen 443 ssl; ssl_reject_handshake on; } server { server_name a.org; \(tls) }",
            #"unknownServerName: "refuse""#
        ),
        ("server { \(tls) } server { server_name b.org; \(verify) \(tls) }", #"hosts: ["b.org"]"#),
        ("server { listen 80; \(verify) \(tls) }", #"listeners: ["http"], path: "/", respond"#),
        ("server { ssl_protocols TLSv1.3; \(tls) }", #"minimumVersion: "1.3""#),
        ("server { limit_conn a 5; \(tls) }", #"http2: false"#),
        ("server { server_name a.org; return 204; }", #"host: ["a.org", "*"]"#),
        ("server { server_name ~^a; return 204; }", "status: 204"),
        ("large_client_header_buffers 4 16k; server { }", #"requestLineBytes: "16KiB", headBytes: "64KiB""#),
        ("server { set_real_ip_from 10.0.0.0/8; }", #"forwardedField: "header:X-Real-IP""#),
        (
            "server { listen 80 proxy_protocol; set_real_ip_from 10.0.0.0/8; real_ip_header proxy_protocol; deny 10.1.1.1; }",
            #"proxyProtocolFrom: ["10.0.0.0/8"]"#
        ),
        ("stream { server { listen 2000-2009; proxy_pass 10.0.0.1:$server_port; } }", "keepPort: true"),
        (
            "stream { map $ssl_preread_server_name $b { a.org a:1; default b:1; } server { listen 443; ssl_preread on; proxy_pass $b; } }",
            #"forwardTo: { "a.org": "a-1", "*": "b-1" }"#
        ),
        (
            "stream { upstream a { server a:1 max_conns=5; } server { listen 1; proxy_pass a; } }",
            "requestsPerBackend: 5"
        ),
    ])
    func converts(text: String, expected: String) throws {
        let converted = try Converted(text)
        #expect(converted.compact.contains(expected))
        #expect(converted.problems.isEmpty)
    }

    @Test(arguments: [
        "listen 81 setfib=1;", "server_name ~^a;",
        "ssl_client_certificate /ca.pem; ssl_verify_client optional_no_ca; \(tls)",
        "set_real_ip_from 0.0.0.0/0; real_ip_header X-Forwarded-For;",
        "set_real_ip_from 10.0.0.0/8; } server { listen 81; allow 10.0.0.1; deny all;",
    ])
    func leavesUnconverted(lines: String) throws {
        #expect(try Converted("server { return 204; }\nserver { \(lines) }").lines(.unconverted) == [2])
    }
}
