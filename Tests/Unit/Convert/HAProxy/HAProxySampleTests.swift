import Convert
import Testing

@Suite struct HAProxySampleTests {
    @Test(arguments: [
        ("http-request deny if { hdr_beg(host) admin. }", "headers: { host: { regex:"),
        ("http-request set-header A b if { ssl_fc_sni a.org }", "routes test Host instead"),
        ("http-request set-header A b if { hdr(host) a.org:8081 }", "ignore the port in Host"),
        ("http-request set-header A b if { hdr(accept) text/html }", "accept: { regex:"),
        ("http-request deny if { hdr_end(host) admin.org }", "(:[0-9]*)?"),
        ("http-request deny if { hdr_reg(host) ^admin[.]org$ }", "(:[0-9]*)?"),
        ("http-request set-header A b if { hdr_end(host) .a.org:80 }", "ignore the port in Host"),
        ("http-request deny unless { method GET CONNECT }", "CONNECT with 501"),
        ("http-request set-header X-From %[req.hdr(x-forwarded-for)]", "{client}"),
    ])
    func keepsOrReportsWhatASampleMeans(line: String, expected: String) throws {
        let converted = try Converted.haproxy(line)
        #expect(converted.conversion.isComplete)
        #expect((converted.compact + converted.everything).contains(expected))
    }

    @Test func reportsThatOldCookiesLoseTheirServer() throws {
        let converted = try Converted.haproxy("", backend: "cookie S insert\n server b 10.0.0.2:80 cookie b")
        #expect(converted.everything.contains("change servers once"))
    }
}
