import Glibc
import Model
import Posix
import Proxy
import Testing

@testable import GatewayTestKit

/// Which file a request gets, and with which head.
@Suite struct FileFlowTests {
    private static let browser = "Accept: text/html,application/xhtml+xml,*/*;q=0.8"
    /// The start of `printf 0123456789 | sha256sum`.
    private static let digitsTag = "\"84d89877f0d4041efb6bf91a16f0248f\""
    private static let date = "Tue, 14 Nov 2023 22:13:20 GMT"

    @Test(
        arguments: [
            ("/app/a.txt", 200, "a"), ("/app//d///b%20c.txt?x=1", 200, "b"), ("/app/d/../a.txt", 200, "a"),
            ("/app/", 200, "top"), ("/app/d/", 200, "second"), ("/app/%C3%BC%25", 200, "u"), ("/app/empty", 200, ""),
            ("/app/.well-known/x", 200, "known"), ("/app/inside", 200, "b"), ("/app/d/up", 200, "a"),
            ("/robots.txt", 200, "a"), ("/app", 301, "/app/"), ("//app/d?x=%2F", 301, "/app/d/?x=%2F"),
            ("/app/bare/", 404, nil), ("/app/a.txt/", 404, nil), ("/app/A.txt", 404, nil), ("/app/.env", 404, nil),
            ("/app/%2Eenv", 404, nil), ("/app/.git/config", 404, nil), ("/app/.well-known/.x", 404, nil),
            ("/app/d%2Fb%20c.txt", 404, nil), ("/app/%2e%2e/secret", 404, nil), ("/app/..%2Fsecret", 400, nil),
            ("/app/outside", 404, nil), ("/app/absolute", 404, nil), ("/app/parent/secret", 404, nil),
            ("/app/loop", 404, nil), ("/app/fifo", 404, nil), ("/app/" + String(repeating: "n", count: 300), 404, nil),
            ("/app/" + String(repeating: "n/", count: 600), 404, nil),
        ] as [(String, Int, String?)])
    func servesOnlyRegularVisibleFilesBelowTheRoot(path: String, status: Int, expected: String?) throws {
        let site = try FileSite([
            "a.txt": "a", "d/b c.txt": "b", "index.html": "top", "d/index.htm": "second", "d/index.html/x": "",
            "ü%": "u", "empty": "", ".well-known/x": "known", ".well-known/.x": "", ".env": "", ".git/config": "",
            "bare/x": "", "../secret": "secret",
        ])
        let links = [
            "inside": "d/b c.txt", "d/up": "../a.txt", "outside": "../secret", "parent": "..", "loop": "loop",
            "absolute": "\(site.directory)/srv/secret",
        ]
        for (name, target) in links { try site.link(name, to: target) }
        try #require(mkfifo("\(site.root)/fifo", 0o600) == 0)
        let gateway = try site.gateway(
            """
            { path: '/app', files: { root: 'ROOT', index: ['index.html', 'index.htm'] } },
            { path: '/robots.txt', pathType: 'exact', files: { root: 'ROOT', index: 'a.txt' } }
            """)
        let response = try gateway.connect().request(path)
        #expect(response.status == status)
        if let expected { #expect((status == 301 ? response["Location"] : response.text) == expected) }
    }

    @Test func typesComeFromTheExtension() throws {
        let types = [
            "a.HTML": "text/html; charset=utf-8", "a.min.mjs": "text/javascript; charset=utf-8",
            "a.wasm": "application/wasm", "a.gpx": "application/gpx+xml", "a.ts": "text/plain",
            "d.css/css": "text/x-other", "a.xyz": "text/x-other", "d.css/association": "application/json",
        ]
        let site = try FileSite(types.mapValues { _ in "x" })
        let gateway = try site.gateway(
            """
            { path: '/plain', files: 'ROOT' }, { path: '/', files: { root: 'ROOT', types: {
                GPX: 'application/gpx+xml', ts: 'text/plain', association: 'application/json', '*': 'text/x-other' } } }
            """)
        let client = try gateway.connect()
        for (name, type) in types { #expect(try client.request("/\(name)")["Content-Type"] == type, "\(name)") }
        #expect(try client.request("/plain/a.xyz")["Content-Type"] == "application/octet-stream")
    }

    @Test func onlyGetAndHeadAreAllowed() throws {
        let site = try FileSite(["a": "abc"])
        let gateway = try site.gateway()
        let client = try gateway.connect()
        let (head, get) = (try client.request("/a", method: "HEAD"), try client.request("/a"))
        let isConstant = { (line: String) in !line.hasPrefix("Date") && !line.hasPrefix("X-Request-Id") }
        #expect(head.fields.filter(isConstant) == get.fields.filter(isConstant))
        #expect(head["Content-Length"] == "3" && get.text == "abc")
        let refused = try client.request("/a", method: "DELETE")
        #expect(refused.status == 405 && refused["Allow"] == "GET, HEAD")
        // A body that is not read must not be taken for the next request.
        try client.send(
            "GET /a HTTP/1.1\r\nHost: test\r\nContent-Length: \(TestSocket.get.utf8.count)\r\n\r\n\(TestSocket.get)")
        #expect(try client.readMessage().text == "abc" && client.readToEnd().isEmpty)
    }

    @Test(
        arguments: [
            ("Range: bytes=2-4", 206, "234"), ("Range: bytes=7-", 206, "789"), ("Range: bytes=-2", 206, "89"),
            ("Range: bytes=7-9223372036854775807", 206, "789"),
            ("Range: bytes=-18446744073709551616", 206, "0123456789"),
            ("Range: bytes=99999999999999999999-", 416, nil), ("Range: bytes=10-", 416, nil),
            ("Range: bytes=0-1,4-5", 200, "0123456789"),
            ("Range: bytes=0-0\r\nIf-Range: \(digitsTag)", 206, "0"),
            ("Range: bytes=0-0\r\nIf-Range: \(date)", 206, "0"),
            ("Range: bytes=0-0\r\nIf-Range: \"old\"", 200, "0123456789"),
            ("Range: bytes=0-0\r\nIf-Range: W/\(digitsTag)", 200, "0123456789"),
            ("If-None-Match: \"a\", W/\(digitsTag)", 304, ""), ("If-None-Match: *", 304, ""),
            ("If-Modified-Since: \(date)", 304, ""), ("If-Modified-Since: Tue, 14 Nov 2023 22:13:19 GMT", 200, nil),
            ("If-None-Match: \"old\"\r\nIf-Modified-Since: \(date)", 200, nil),
            ("If-Match: \(digitsTag)", 200, nil), ("If-Match: W/\(digitsTag)", 412, nil),
            ("If-Unmodified-Since: \(date)", 200, nil),
            ("If-Unmodified-Since: Mon, 13 Nov 2023 00:00:00 GMT", 412, nil),
        ] as [(String, Int, String?)], [true, false])
    func evaluatesRangesAndConditions(_ row: (fields: String, status: Int, body: String?), isResident: Bool) throws {
        let site = try FileSite()
        if !isResident { site.limits.memoryBytes = 0 }
        try site.write("n.txt", Array("0123456789".utf8), modifiedAt: 1_700_000_000)
        let gateway = try site.gateway()
        let client = try gateway.connect()
        let response = try client.request("/n.txt", row.fields)
        #expect(response.status == row.status && response.text == row.body ?? response.text)
        if row.status < 400 { #expect(response["ETag"] == Self.digitsTag && response["Last-Modified"] == Self.date) }
        if row.status == 304 { #expect(response["Content-Type"] == nil && response["Content-Length"] == nil) }
        if row.status == 416 { #expect(response["Content-Range"] == "bytes */10") }
        if row.body == "234" { #expect(response["Content-Range"] == "bytes 2-4/10") }
        #expect(try client.request("/n.txt").text == "0123456789")
    }

    @Test func rangesAreIgnoredForEmptyFilesAndForHead() throws {
        let site = try FileSite(["empty": "", "a": "abc"])
        let gateway = try site.gateway()
        let client = try gateway.connect()
        for range in ["0-", "0-99", "-5"] {
            #expect(try client.request("/empty", "Range: bytes=\(range)").status == 200)
        }
        let head = try client.request("/a", "Range: bytes=0-0", method: "HEAD")
        #expect(head.status == 200 && head["Content-Length"] == "3")
    }

    @Test(arguments: [("long.txt", true), ("short.txt", false), ("long.png", false)])
    func partialResponseVariesLikeTheFullOne(name: String, varies: Bool) throws {
        let site = try FileSite([name: String(repeating: "a", count: name.hasPrefix("long") ? 5000 : 5)])
        let gateway = try site.gateway("{ path: '/', files: 'ROOT', compression: true }")
        let client = try gateway.connect()
        let part = try client.request("/\(name)", "Accept-Encoding: gzip", "Range: bytes=0-1")
        #expect(part.status == 206 && part.text == "aa" && part["Content-Encoding"] == nil)
        #expect(part.all("Vary") == (varies ? ["Accept-Encoding"] : []))
        #expect(try client.request("/\(name)").all("Vary") == part.all("Vary"))
    }

    @Test func reproducibleBuildsAreValidatedByContentAlone() throws {
        let site = try FileSite()
        let gateway = try site.gateway()
        let client = try gateway.connect()
        try site.write("a", Array("0123456789".utf8), modifiedAt: 1)
        #expect(try client.request("/a")["Last-Modified"] == nil)
        try site.write("a", Array("9876543210".utf8), modifiedAt: 1)
        #expect(try client.request("/a", "If-None-Match: \(Self.digitsTag)").text == "9876543210")
        #expect(try client.request("/a", "If-Modified-Since: \(Self.date)").status == 200)
    }

    @Test func largeFileGetsItsTagInTheBackground() throws {
        let site = try FileSite(["a": "0123456789"])
        (site.limits.residentFileBytes, site.limits.hashedAtOnceBytes, site.limits.lifetime) = (0, 3, .seconds(600))
        let gateway = try site.gateway()
        let client = try gateway.connect()
        let first = try client.request("/a")
        #expect(first.text == "0123456789" && first["ETag"] == nil)
        try gateway.poll { try client.request("/a", method: "HEAD")["ETag"] == Self.digitsTag }
    }

    @Test(
        arguments: [
            ("gzip, br, zstd", "br"), ("gzip, zstd", "zstd"), ("br;q=0.5, gzip", "gzip"), ("deflate", nil),
            ("br\r\nRange: bytes=0-", nil),
        ] as [(String, String?)])
    func servesThePrecompressedFormThatTheClientPrefers(accepted: String, coding: String?) throws {
        let site = try FileSite(["a.css": "plain", "a.css.br": "br", "a.css.zst": "zstd", "a.css.gz": "gzip"])
        let gateway = try site.gateway(
            """
            { path: '/', files: 'ROOT', compression: { minimumBytes: 0, encodings: ['gzip'] } },
            { path: '/off', files: { root: 'ROOT', precompressed: false } }
            """)
        let client = try gateway.connect()
        let response = try client.request("/a.css", "Accept-Encoding: \(accepted)")
        #expect(response.text == coding ?? "plain" && response["Content-Encoding"] == coding)
        #expect(response["Content-Type"] == "text/css; charset=utf-8" && response.all("Vary") == ["Accept-Encoding"])
        let plain = try client.request("/off/a.css", "Accept-Encoding: \(accepted)")
        #expect(plain.text == "plain" && plain["Vary"] == nil)
        #expect((plain["ETag"] == response["ETag"]) == (coding == nil))
    }

    @Test(arguments: [
        ("/users/1", browser, true), ("/users/john.doe", browser, true), ("/users/1", "Accept: */*", true),
        ("/assets/", browser, true), ("/v1.2/users", "X: 1", true), ("/index.html", "X: 1", true), ("/", "X: 1", true),
        ("/assets/old.js", "Accept: */*", false), ("/logo", "Accept: image/png,*/*;q=0.8", false),
        ("/api/users", "Accept: application/json", false), ("/x", "Accept: */*\r\nSec-Fetch-Dest: script", false),
        ("/x", "Accept: text/html;q=0", false), ("/.env", browser, false), ("/.git/config", browser, false),
        ("/repos/a%2Fb", browser, true), ("/search/a%5Cb%0A", browser, true),
        ("/assets%2Fnew.js", "Accept: */*", false),
        ("/share/" + String(repeating: "n", count: 2000), browser, true),
    ])
    func fallsBackOnlyForPages(path: String, fields: String, getsPage: Bool) throws {
        let site = try FileSite(["index.html": "page", "assets/new.js": "script"])
        let gateway = try site.gateway("{ path: '/', files: { root: 'ROOT', fallback: '/index.html' } }")
        let client = try gateway.connect()
        let response = try client.request(path, fields)
        #expect(response.status == (getsPage ? 200 : 404))
        #expect(response["Cache-Control"] == "no-cache" && (response.text == "page") == getsPage)
        let script = try client.request("/assets/new.js", fields)
        #expect(script.text == "script" && script["Cache-Control"] == nil)
    }

    @Test func aMissingAssetDoesNotGetTheLifetimeOfTheOthers() throws {
        let site: FileSite = try FileSite(["old.js": "script"])
        let gateway: TestGateway = try site.gateway(
            "{ path: '/', files: 'ROOT', responseHeaders: { set: { 'Cache-Control': 'max-age=600' } } }")
        let client: TestSocket = try gateway.connect()
        #expect(try client.request("/old.js").all("Cache-Control") == ["max-age=600"])
        #expect(try client.request("/new.js").all("Cache-Control") == ["no-cache"])
    }

    @Test func routePoliciesApply() throws {
        let text = String(repeating: "compress me ", count: 200)
        let site = try FileSite(["a.txt": text, "private/b": "b"])
        let gateway = try site.gateway(
            """
            { path: '/', files: 'ROOT', responseHeaders: { set: { 'X-Path': '{path}' }, remove: ['Last-Modified'] },
              securityHeaders: true, cors: true, compression: true, errors: { '404': { body: 'gone' } } },
            { path: '/private', files: 'ROOT/private', auth: ['key'] },
            { path: '/limited', files: 'ROOT', rateLimits: ['two'] }
            """, "rateLimits: [{ name: 'two', requests: 2, per: '1h' }]")
        let client = try gateway.connect()
        let response = try client.request("/a.txt", "Origin: https://a.test", "Accept-Encoding: gzip")
        #expect(response["X-Path"] == "/a.txt" && response["Last-Modified"] == nil)
        #expect(response["X-Content-Type-Options"] == "nosniff" && response["Access-Control-Allow-Origin"] == "*")
        #expect(response["Content-Encoding"] == "gzip" && DecodedBody.decode(response.body, "gzip") == Array(text.utf8))
        let etag = try #require(response["ETag"])
        let unchanged = try client.request("/a.txt", "Accept-Encoding: gzip", "If-None-Match: \(etag)")
        #expect(unchanged.status == 304 && unchanged["ETag"] == etag && unchanged["Content-Encoding"] == nil)
        #expect(try client.request("/missing").text == "gone")
        for (path, status) in [("/private/b", 401), ("/private%2Fb", 400), ("/PRIVATE/b", 400)] {
            #expect(try client.request(path).status == status)
        }
        // A request that waits for the disk counts once.
        #expect(try (0..<3).map { _ in try client.request("/limited/a.txt").status } == [200, 200, 429])
    }

    // MARK: - Changes and roots

    @Test func theAssetsOfThePreviousReleaseOutlastItsPage() throws {
        let site = try FileSite(["one/page": "1", "one/1.js": "old", "two/page": "2"])
        site.limits.lifetime = .seconds(15)
        try site.link("current", to: "one")
        let gateway = try site.gateway("{ path: '/', files: 'ROOT/current' }")
        let client = try gateway.connect()
        #expect(try client.request("/page").text == "1")
        try site.link("current", to: "two")
        // Only a lookup that misses the cache notices the switch.
        try gateway.poll {
            try client.request("/\(Instant.now().nanoseconds)").status == 404 && client.request("/page").text == "2"
        }
        #expect(try client.request("/1.js").text == "old")
    }

    @Test func seesChangesAndASwappedRootOnceTheLookupExpires() throws {
        let site = try FileSite(["one/a": "1", "two/a": "2"])
        site.limits.lifetime = .milliseconds(20)
        try site.link("current", to: "\(site.root)/one")
        let gateway = try site.gateway("{ path: '/', files: 'ROOT/current' }")
        let client = try gateway.connect()
        #expect(try client.request("/a").text == "1" && client.request("/b").status == 404)
        try site.link("current", to: "two")
        try gateway.poll { try client.request("/a").text == "2" }
        try site.write("two/b", [0x62])
        try gateway.poll { try client.request("/b").text == "b" }
        unlink("\(site.root)/two/a")
        try gateway.poll { try client.request("/a").status == 404 }
    }

    @Test func refusesRootsThatTheNodeDoesNotAllow() throws {
        let site = try FileSite(["a": "a", "../../etc/a": "a", "../../srv2/a": "a", "../node/data/raft/a": "a"])
        try site.link("out", to: "../../etc")
        let (top, secret) = (site.directory, FileRootError.exposes(secret: "\(site.directory)/srv/node/data"))
        let roots: [String: FileRootError] = [
            "\(top)/etc": .notAllowed, "\(top)/srv2": .notAllowed, "\(site.root)/out": .leadsOutside("\(top)/etc"),
            "\(site.root)/none": .inaccessible(code: ENOENT), "\(site.root)/a": .inaccessible(code: ENOTDIR),
            "\(top)/srv": secret, "\(top)/srv/node/data/raft": secret,
        ]
        for (root, error) in roots {
            #expect(site.store.problem(withRoot: root, fallbacks: []) == .root(error))
            let gateway = try site.gateway("{ path: '/', files: '\(root)' }")
            #expect(try gateway.connect().request("/a").status == 503)
        }
        #expect(site.store.problem(withRoot: site.root, fallbacks: ["a"]) == nil)
        #expect(
            site.store.problem(withRoot: site.root, fallbacks: ["a", "b"])
                == .fallback("b", reason: "No such file or directory; check the path"))
    }

    @Test(.enabled(if: geteuid() != 0, "root may read every file"))
    func unreadableFileGets403() throws {
        let site = try FileSite(["a": "a"])
        chmod("\(site.root)/a", 0)
        let gateway = try site.gateway()
        #expect(try gateway.connect().request("/a").status == 403)
    }

    @Test(
        arguments: [
            ("/app/staff/?a=1", 302, "/app/staff/index.html?a=1"), ("/app/staff/index.html", 401, nil),
            ("/app/%C3%BC%25/", 302, "/app/%C3%BC%25/index.php"), ("/app/deep/link", 302, "/app/staff/index.html"),
            ("/app/", 200, nil), ("/open/%C3%BC%25/", 200, nil),
        ] as [(String, Int, String?)])
    func accessRulesOfAFileHoldUnderItsOtherPaths(path: String, status: Int, location: String?) throws {
        let site = try FileSite(["index.html": "public", "staff/index.html": "staff", "ü%/index.php": "source"])
        let gateway = try site.gateway(
            """
            { path: '/app', files: { root: 'ROOT', index: ['index.php', 'index.html'], fallback: 'staff/index.html',
              sendPHPSources: true } },
            { path: '/open', files: { root: 'ROOT', index: 'index.php', sendPHPSources: true }, pathReadings: [] },
            { path: '/app/staff/index.html', pathType: 'exact', files: 'ROOT/staff', auth: ['key'] },
            { path: '/', match: { path: { regex: '.*[.]php' } }, priority: 1, respond: { status: 403 } }
            """)
        let response = try gateway.connect().request(path)
        #expect(response.status == status && response["Location"] == location)
    }
}
