import HTTP
import Posix
import TLS
import Testing

@testable import GatewayTestKit

@Suite struct OutboundProxyTests {
    private func route(_ url: String, via proxy: String = "proxy.test:3128", except: String = "") throws -> String? {
        try OutboundProxy(proxy, exemptions: except).address(for: try #require(HTTPURL(url)))?.description
    }

    /// Only the proxy's name resolves, as on a machine without a route to the internet.
    private func client(via server: TestBackend, userInfo: String = "", caFile: String? = nil) -> HTTPClient {
        HTTPClient(
            caFile: caFile, limits: HTTPClient.Limits(timeout: .seconds(60)),
            proxy: OutboundProxy("http://\(userInfo)proxy.test:\(server.address.port)"),
            lookUp: { $0 == "proxy.test" ? ([server.address.ip], "") : ([], "no such name") })
    }

    @Test func readsTheUsualSpellings() throws {
        for proxy in ["proxy.test:3128", "http://proxy.test:3128/", "HTTP://ann:p@ss@Proxy.test:3128"] {
            #expect(try route("https://ca.test/", via: proxy) == "proxy.test:3128")
        }
        #expect(try route("https://ca.test/", via: "http://[fd00::1]") == "[fd00::1]:80")
    }

    @Test(arguments: ["socks5://ann:secret@proxy.test:1080", "https://proxy.test", "proxy.test:3128/x", "http://"])
    func invalidProxyIsNeverBypassed(proxy: String) {
        #expect(throws: HTTPClientError.proxy("HTTPS_PROXY is invalid; write it as http://HOST:PORT")) {
            try route("https://ca.test/", via: proxy)
        }
    }

    @Test func exemptsWhatNoProxyNames() throws {
        let list = "corp.test, .lab.test,*.dev.test one.test:8443,10.0.0.0/8,192.0.2.1,[fd00::1],,."
        for host in [
            "corp.test", "id.Corp.test", "lab.test", "a.dev.test", "one.test:8443", "10.1.2.3", "192.0.2.1",
            "[fd00::1]", "localhost", "127.0.0.2", "[::1]",
        ] {
            #expect(try route("https://\(host)/", except: list) == nil, "\(host)")
        }
        for host in ["notcorp.test", "corp.test.org", "one.test", "11.0.0.1", "192.0.2.10"] {
            #expect(try route("https://\(host)/", except: list) != nil, "\(host)")
        }
        #expect(try route("https://ca.test/", except: "*") == nil)
        #expect(try route("http://ca.test/") == nil)
    }

    @Test func verifiesTheServerThroughTheTunnel() throws {
        let pki = try TestPKI(["ca.test"])
        let context = try pki.server()
        let server = try TestBackend { socket, backend in
            backend.record(try socket.readMessage())
            try socket.send("HTTP/1.0 200 Connection established\r\nContent-Length: 7\r\n\r\n")
            try socket.startTLS(try TLSTestPeer(serving: context))
            backend.record(try socket.readMessage())
            try socket.send("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok")
        }
        let client = client(via: server, userInfo: "ann:a%40b@", caFile: pki.authorityFile)
        #expect(try client.send(HTTPClientRequest(.get, try #require(HTTPURL("https://ca.test/x")))).status == 200)
        #expect(server.requests.map(\.startLine) == ["CONNECT ca.test:443 HTTP/1.1", "GET /x HTTP/1.1"])
        #expect(server.requests.map { $0["Proxy-Authorization"] } == ["Basic YW5uOmFAYg==", nil])
        let other = HTTPClientRequest(.get, try #require(HTTPURL("https://other.test/")))
        #expect(#expect(throws: HTTPClientError.self) { try client.send(other) }?.source == .server)
    }

    @Test(arguments: [401, 407]) func refusalNamesTheProxy(status: Int) throws {
        let server = try TestBackend(responding: { _ in "HTTP/1.1 \(status) No\r\nContent-Length: 4\r\n\r\nstop" })
        let request = HTTPClientRequest(.get, try #require(HTTPURL("https://ca.test/")))
        let error = #expect(throws: HTTPClientError.self) { try client(via: server).send(request) }
        #expect(
            error?.description == "cannot use the outbound proxy: it answered CONNECT ca.test:443 with \(status); "
                + "write HTTPS_PROXY as http://USER:PASSWORD@HOST:PORT")
    }
}
