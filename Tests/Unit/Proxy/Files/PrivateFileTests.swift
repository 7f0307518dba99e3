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

    @Test(arguments: [
        ("AuthType Basic\nRequire valid-user", 403, 200), ("Require ip 192.0.2.0/24", 403, 200),
        ("Deny from all\nAllow from 192.0.2.1", 403, 200), ("Require all denied", 403, 403),
        ("Deny from all\nRequire user ann\nSatisfy any", 403, 200), ("Require valid-user\nSatisfy any", 200, 200),
        ("<LimitExcept GET>\nRequire valid-user\n</LimitExcept>", 200, 200), ("Allow from 192.0.2.1", 200, 200),
        ("Require local", 403, 403), ("Require ip 127.0.0.1", 403, 403),
        ("Require all granted\nRequire not ip 192.0.2.1", 200, 200), ("Deny from all\nAllow from env=local", 200, 200),
    ])
    func aDirectoryForKnownClientsNeedsARouteThatChecksThem(rules: String, open: Int, checking: Int) throws {
        let site: FileSite = try FileSite(["staff/.htaccess": rules, "staff/a": ""])
        site.limits.lifetime = .seconds(600)
        let gateway: TestGateway = try site.gateway(
            "{ path: '/', files: 'ROOT' }, { path: '/office', files: 'ROOT', allow: ['127.0.0.0/8'] }")
        let client: TestSocket = try gateway.connect()
        #expect(try ["/office/staff/a", "/staff/a"].map { try client.request($0).status } == [checking, open])
    }

    @Test func anHtaccessThatCannotBeReadDenies() throws {
        let site: FileSite = try FileSite([
            "large/.htaccess": String(repeating: "#\n", count: 200_000), "large/a": "", "linked/a": "", "../rules": "",
        ])
        try site.link("linked/.htaccess", to: "../../rules")
        let gateway: TestGateway = try site.gateway()
        let client: TestSocket = try gateway.connect()
        #expect(try ["/large/a", "/linked/a"].map { try client.request($0).status } == [403, 403])
    }
}
