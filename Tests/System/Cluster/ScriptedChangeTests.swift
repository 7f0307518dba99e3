import Ports
import Posix
import Testing

/// The words in capitals stand for the addresses of the test, or mark places for insertions.
private let gatewayFile = """
    { virtualAddresses: ['VIP'], /* TOP */
      listeners: [{ name: 'web', port: PORT }, /* LISTENER */],
      rateLimits: [{ name: 'calls', requests: 100, per: '1s' }],
      routes: [/* ROUTE */
        { host: 'shop.test', path: '/', upstream: 'app', /* SHOP */ },
        { host: 'shop.test', path: '/admin', upstream: 'app', auth: ['basic'], allow: ['10.1.0.0/16'] },
        { host: 'shop.test', path: '/sale', respond: { body: 'sale' } },
        { host: 'api.test', path: '/v1', upstream: 'api', auth: ['key'], consumers: ['group:staff'] },
        { host: 'blog.test', path: '/', upstream: 'blog' }],
      upstreams: [/* UPSTREAM */
        { name: 'app', backends: ['FIRST', 'SECOND'], /* APP */ },
        { name: 'api', backends: ['THIRD'] },
        { name: 'blog', backends: ['FOURTH'] }] }
    """

private enum Change {
    case insert(String, at: String)
    case replace(String, with: String)
    case command(String)
}

/// Each change builds on those before it.
private let everydayChanges: [Change] = [
    .insert("routeDefaults: { securityHeaders: true },", at: "TOP"),
    .insert("{ name: 'second', port: SPARE },", at: "LISTENER"),
    .replace("requests: 100", with: "requests: 50"),
    .insert("compression: {},", at: "SHOP"),
    .insert("timeouts: { response: '5s' },", at: "SHOP"),
    .insert("responseHeaders: { set: { 'X-Team': 'shop' } },", at: "SHOP"),
    .insert("rateLimits: ['calls'],", at: "SHOP"),
    .insert("algorithm: 'least-connections',", at: "APP"),
    .insert("health: '/',", at: "APP"),

    // Routes come and go.
    .insert("{ host: 'api.test', path: '/docs', upstream: 'api' },", at: "ROUTE"),
    .insert("{ host: 'news.test', path: '/', upstream: 'blog' },", at: "ROUTE"),
    .insert("{ host: 'shop.test', path: '/search', upstream: 'blog' },", at: "ROUTE"),
    .insert("{ host: 'shop.test', path: '/staff', upstream: 'app', auth: ['basic'] },", at: "ROUTE"),
    .insert("{ host: 'shop.test', path: '/.env', respond: { status: 404 } },", at: "ROUTE"),
    .insert("{ host: 'www.shop.test', path: '/', redirect: { to: 'http://shop.test:PORT{path}' } },", at: "ROUTE"),
    .insert("{ host: 'files.test', path: '/', files: { root: 'DIRECTORY/not-deployed-yet' } },", at: "ROUTE"),
    .replace("{ host: 'shop.test', path: '/sale', respond: { body: 'sale' } },", with: ""),
    .insert("{ host: 'wiki.test', path: '/', upstream: 'blog' },", at: "ROUTE"),
    .replace("{ host: 'wiki.test', path: '/', upstream: 'blog' },", with: ""),

    // Access gets wider on the same route, or narrower.
    .replace("'10.1.0.0/16'", with: "'10.1.0.0/16', '10.2.0.0/16'"),
    .replace("'group:staff'", with: "'group:staff', 'anna'"),
    .replace("'news.test', path: '/',", with: "'news.test', path: '/', auth: ['basic'],"),
    .command("consumers add anna"),
    .command("consumers key anna"),
    .command("consumers remove anna"),

    // A new version gets a canary, and then takes over.
    .insert("{ name: 'next', backends: ['FIFTH'] },", at: "UPSTREAM"),
    .insert(
        "{ host: 'api.test', path: '/v1', match: { headers: { 'X-Canary': '1' } }, upstream: 'next', auth: ['key'],"
            + " consumers: ['group:staff', 'anna'] },", at: "ROUTE"),
    .replace(
        "'/docs', upstream: 'api'",
        with: "'/docs', name: 'docs', split: [{ upstream: 'api', weight: 9 }, { upstream: 'next', weight: 1 }]"),
    .command("route weight docs next 5"),
    .command("route weight docs api 0"),
    .replace("'blog'", with: "'journal'"),

    // A site is prepared before its backends run.
    .insert("{ name: 'later', backends: ['CLOSED'], health: '/' },", at: "UPSTREAM"),
    .insert("{ host: 'later.test', path: '/', upstream: 'later' },", at: "ROUTE"),

    // A rolling deployment replaces one backend after the other.
    .command("backend drain app FIRST"),
    .command("backend enable app FIRST"),
    .command("backend disable app SECOND"),
    .command("backend enable app SECOND"),
    .command("backend add app FIFTH"),
    .command("backend remove app FIRST"),
    .command("config rollback"),
    .command("backend register later web-7 FIRST"),
    .command("backend deregister later web-7"),
]

private let dangers: [(change: Change, reason: String)] = [
    (.replace("FOURTH", with: "CLOSED"), "this leaves journal without a working backend"),
    (.replace("virtualAddresses: ['VIP'],", with: ""), "this removes the virtual address"),
    (.replace("'/search', upstream: 'journal'", with: "'/search', upstream: 'later'"), "no working backend"),
    (.command("backend drain journal FOURTH"), "journal has no other active backend"),
    (.command("backend disable journal FOURTH --dry-run"), "journal has no other active backend"),
    (.command("node drain gw1"), "switching gw1 off would end the quorum"),
]

/// Makes changes as a deployment script does: without a terminal, and without `--yes`.
private struct Script {
    private let cluster: TestCluster
    private let words: [(String, String)]

    init(_ cluster: TestCluster) throws {
        self.cluster = cluster
        words =
            zip(["FIRST", "SECOND", "THIRD", "FOURTH", "FIFTH"], cluster.backends).map { ($0, "\($1.address)") } + [
                ("VIP", "\(cluster.virtualAddress.ip)"), ("PORT", "\(cluster.virtualAddress.port)"),
                ("SPARE", "\(freePort())"), ("CLOSED", "\(freeAddress())"), ("DIRECTORY", cluster.directory),
            ]
        let (status, output) = try cluster.apply(text: expanded(gatewayFile))
        try #require(status == 0, "\(output)")
    }

    func make(_ change: Change) throws -> (status: Int32, output: String) {
        switch change {
        case .insert(let text, let place): return try edit("/* \(place) */", "\(text) /* \(place) */")
        case .replace(let old, let new): return try edit(old, new)
        case .command(let line):
            return try cluster.runWithRetries(expanded(line).split(separator: " ").map(String.init))
        }
    }

    func textInForce() throws -> String { try BlockingClient.get(cluster.nodes[0].admin, "/v1/config").body }

    private func edit(_ old: String, _ new: String) throws -> (status: Int32, output: String) {
        let (text, path) = (try textInForce(), "\(cluster.directory)/next.json5")
        try #require(text.contains(expanded(old)), "\(old)")
        try replaceFile(path, with: Array(text.replacing(expanded(old), with: expanded(new)).utf8))
        return try cluster.runWithRetries(["config", "apply", path])
    }

    private func expanded(_ text: String) -> String { words.reduce(text) { $0.replacing($1.0, with: $1.1) } }
}

extension ClusterTests {
    @Suite struct ScriptedChangeTests {
        @Test func everydayChangesPassAndDangersAreRefused() throws {
            let cluster = try TestCluster(nodes: 1, backends: 5)
            let script = try Script(cluster)
            #expect(everydayChanges.count >= 40)
            for change in everydayChanges {
                let (status, output) = try script.make(change)
                try #require(status == 0 && !output.contains("no change"), "\(change): \(output)")
            }

            let text = try script.textInForce()
            for (change, reason) in dangers {
                let (status, output) = try script.make(change)
                let refusals = output.split(separator: "\n").filter { $0.hasPrefix("refused: ") }
                #expect(status == 1 && refusals.contains { $0.contains(reason) }, "\(change): \(output)")
            }
            #expect(try script.textInForce() == text)

            let backend = "/v1/backends/journal/\(cluster.backends[3].address)"
            for (query, status) in [("", 409), ("?validate=only", 409), ("?confirm=true", 200)] {
                var client = try BlockingClient(cluster.nodes[0].admin)
                let response = try client.request("PUT", backend + query, body: #"{"mode": "draining"}"#)
                #expect(Int(response.status) == status && response.body.contains("dangers"), "\(response.body)")
            }
        }
    }
}
