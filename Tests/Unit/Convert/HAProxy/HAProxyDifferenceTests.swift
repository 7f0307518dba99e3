import Convert
import Testing

@Suite struct HAProxyDifferenceTests {
    @Test(arguments: [
        ("use_backend app if { hdr_end(host) a.org }", "my-NAME"),
        ("use_backend app if { hdr(host) -m dom wiki.corp }", "NAME.example.org"),
        (#"http-request replace-path /api/(.*) /\1"#, "as /x/api/y reach"),
        (#"http-request replace-path ^/api(/)?(.*) /\2"#, "as /apix reach"),
        ("http-request set-path %[path,regsub(^/api,/v2)]", "as /apix reach"),
        ("bind :443 ssl crt /certs/", "mode 640"), ("bind :443 ssl crt /a.pem ciphers AES128-SHA", "CBC"),
        ("bind :81 accept-proxy\n http-request set-header X-Port %[dst_port]", "the port in Host"),
        ("stats uri /stats", "statistics are gone"),
    ])
    func reportsWhatAFrontendLoses(lines: String, note: String) throws {
        let converted = try Converted.haproxy(lines)
        #expect(converted.conversion.isComplete)
        #expect(converted.everything.contains(note))
    }

    @Test(arguments: [
        "use_backend app if { hdr_end(host) .a.org }", #"http-request replace-path ^/api/(.*) /\1"#,
        #"http-request replace-path ^/api(/.*) \1"#, "bind :443 ssl crt /a.pem ciphers ECDHE+AESGCM:!MD5",
        "http-request deny if METH_CONNECT", "use_backend app unless METH_CONNECT",
    ])
    func exactFormsGetNoNote(line: String) throws {
        let converted = try Converted.haproxy(line)
        #expect(converted.conversion.isComplete)
        #expect(!converted.lines(.reported).contains(5))
    }

    @Test(arguments: [
        "use_backend app if { method CONNECT }", "http-request allow if METH_CONNECT",
        "http-request deny unless METH_CONNECT", "http-request deny if { dst_port 443 }\n bind :81 accept-proxy",
    ])
    func aRuleThatCannotWorkIsUnconverted(lines: String) throws {
        #expect(try Converted.haproxy(lines).lines(.unconverted) == [5])
    }

    @Test func eachListenerSendsItsOwnPort() throws {
        let converted = try Converted.haproxy("bind :81\n http-request set-header X-Port %[dst_port]")
        for port in [80, 81] { #expect(converted.compact.contains(#""X-Port": "\#(port)""#)) }
    }

    @Test(arguments: [
        ("server b 10.0.0.2:80 backup", "before any check has failed"),
        ("cookie S insert nocache\n server b 10.0.0.2:80 cookie b", "stay cacheable"),
        ("stick on req.cook(S) table other", "no table is shared"),
    ])
    func reportsWhatABackendLoses(lines: String, note: String) throws {
        #expect(try Converted.haproxy("", backend: lines).everything.contains(note))
    }

    @Test(arguments: [
        ("cookie S insert", "cookie S insert", true), ("cookie S prefix", "cookie S prefix", true),
        ("balance source", "balance source", true), ("cookie S insert", "cookie T insert", false),
        ("balance source", "", false),
    ])
    func reportsBackendsThatChoseTheSameMachine(first: String, second: String, isShared: Bool) throws {
        let sections = [(80, first), (81, second)].map { port, line in
            """
            listen on\(port)
                mode http
                bind :\(port)
                \(line)
                server a 10.0.0.1:\(port) cookie a
                server b 10.0.0.2:\(port) cookie b
            """
        }
        #expect(try Converted(sections.joined(separator: "\n")).everything.contains("another machine") == isShared)
    }

    @Test func uncheckedNamesCanReachIPv6() throws {
        #expect(try Converted.haproxy("", backend: " server b localhost:80").compact.contains(#"type: "tcp""#))
    }

    @Test func aMappedPortInRedirectsIsReported() throws {
        let converted = try Converted.haproxy(" http-request redirect location http://%[hdr(host)]/a if { path / }")
        #expect(converted.everything.contains("another port is mapped"))
    }
}
