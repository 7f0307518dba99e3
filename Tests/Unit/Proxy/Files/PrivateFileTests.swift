import Model
import Posix
import Proxy
import Testing

@testable import GatewayTestKit

/// The files below a root that a route keeps from its clients.
@Suite struct PrivateFileTests {
    @Test(arguments: [("", 404), ("sendPHPSources: true", 200), ("ignoreHtaccess: true", 404)])
    func sourcesAreSentOnlyIfTheRouteSaysSo(key: String, status: Int) throws {
        let site: FileSite = try FileSite([
            "a.php": "", "b.PHP": "", "a.php.bak": "", "a.php.gz": "", "c.phtml": "", "d/index.php": "",
            "guide.php.html": "",
        ])
        try site.link("link.txt", to: "a.php")
        let gateway: TestGateway = try site.gateway(
            "{ path: '/', files: { root: 'ROOT', index: 'index.php', extensions: ['php'], \(key) } }")
        let client: TestSocket = try gateway.connect()
        for path in ["/a.php", "/a%2Ephp", "/a", "/b.PHP", "/a.php.bak", "/a.php.gz", "/c.phtml", "/d/", "/link.txt"] {
            #expect(try client.request(path).status == status, "\(path)")
        }
        #expect(try client.request("/guide.php.html").status == 200)
    }

    @Test(arguments: [("", 403), ("sendPHPSources: true", 403), ("ignoreHtaccess: true", 200)])
    func deniedDirectoriesAreServedOnlyIfTheRouteSaysSo(key: String, status: Int) throws {
        let site: FileSite = try FileSite(["backups/.htaccess": "Require all denied", "backups/1/a.sql": "", "a": ""])
        let gateway: TestGateway = try site.gateway("{ path: '/', files: { root: 'ROOT', \(key) } }")
        let client: TestSocket = try gateway.connect()
        #expect(try client.request("/backups/1/a.sql").status == status)
        #expect(try client.request("/a").status == 200)
    }

    @Test func aPrivateKeyOfTheGatewayFileIsNeverSent() throws {
        let site: FileSite = try FileSite(["client.crt": "", "client.key": ""])
        let gateway: TestGateway = try site.gateway(
            "{ path: '/', files: 'ROOT' }",
            """
            upstreams: [{ name: 'a', backends: [],
              tls: { certificate: { certificate: '\(site.root)/client.crt', key: '\(site.root)/client.key' } } }]
            """)
        let client: TestSocket = try gateway.connect()
        #expect(try ["/client.crt", "/client.key"].map { try client.request($0).status } == [200, 404])
    }

    @Test func theRulesOfAFileHoldForItsPrecompressedForms() throws {
        let site: FileSite = try FileSite([
            "pay.csv": "", "pay.csv.gz": "", "pay.csv.br": "", "a.js": "", "a.js.gz": "", "alone.tar.gz": "",
        ])
        let gateway: TestGateway = try site.gateway(
            """
            { path: '/', files: 'ROOT' },
            { path: ['/pay.csv', '/alone.tar'], files: { root: 'ROOT', keepPath: true }, auth: ['key'] }
            """)
        let client: TestSocket = try gateway.connect()
        let paths: [String] = ["/pay.csv", "/pay.csv.gz", "/pay.csv.br", "/a.js.gz", "/alone.tar.gz"]
        #expect(try paths.map { try client.request($0).status } == [401, 404, 404, 200, 200])
    }
}
