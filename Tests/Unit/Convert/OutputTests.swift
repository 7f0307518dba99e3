import Configuration
import Convert
import Model
import Testing

struct OutputTests {
    private static let repeatedLines: [String] = [
        "add_header Content-Security-Policy \"default-src 'self'; img-src *\" always;",
        "add_header X.Frame-Options SAMEORIGIN always;", "add_header X-Served-By edge;", "expires 1h;", "gzip on;",
        "proxy_hide_header X-Powered-By;", "proxy_set_header X-Environment production-in-the-second-region;",
        "proxy_set_header X-Debug '';", "proxy_read_timeout 300;", "client_max_body_size 50m;",
        "deny 10.1.1.0/24; allow 10.1.0.0/16; allow 192.168.100.0/24; allow 192.168.200.0/24; deny all;",
    ]

    private static func randomServer(seed: UInt64) -> String {
        var state = seed
        func random(below limit: Int) -> Int {
            state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
            return Int(state >> 33) % limit
        }
        func someLines() -> String { repeatedLines.filter { _ in random(below: 3) == 0 }.joined(separator: "\n") }
        let targets = ["proxy_pass http://10.0.0.1;", "proxy_pass http://10.0.0.2;", "root /srv;", "return 302 /;"]
        let locations = ["/", "/a/", "/b/", "= /c", "/d/", "= /e"].map { path in
            "location \(path) { \(someLines()) \(targets[random(below: targets.count)]) }"
        }
        return "server { \(someLines()) \(locations.joined(separator: "\n")) }"
    }

    /// The order of different headers has no meaning.
    private func routes(of conversion: Conversion) throws -> [Route] {
        var routes = try #require(conversion.loaded).value.routes
        for index in routes.indices {
            routes[index].policyNames = []
            for edits in [\RouteBehavior.requestHeaders, \.responseHeaders] {
                routes[index].behavior[keyPath: edits].set.sort { $0.name < $1.name }
                routes[index].behavior[keyPath: edits].add.sort { $0.name < $1.name }
            }
        }
        return routes
    }

    @Test func policiesAndDefaultsChangeNoRoute() throws {
        var filesWithPolicies = 0
        for seed: UInt64 in 1...16 {
            let files = [SourceFile(path: "a", bytes: Array(Self.randomServer(seed: seed).utf8))]
            let shared = try Conversion(files, access: FileAccess(files: [:]))
            let plain = try Conversion(files, access: FileAccess(files: [:]), sharesSettings: false)
            let areEqual = try routes(of: shared) == routes(of: plain)
            #expect(areEqual, "seed \(seed)")
            if shared.gatewayFile.contains("policies:") { filesWithPolicies += 1 }
        }
        #expect(filesWithPolicies >= 10)
    }

    @Test func aRepeatedHeaderIsWrittenOnce() throws {
        let locations = (1...4).map { "location = /\($0) { proxy_pass http://10.0.0.\($0); }" }.joined()
        let converted = try Converted(
            "server { return 204; } server { server_name a.org; \(Self.repeatedLines[0]) \(locations) }")
        #expect(converted.text.ranges(of: "Content-Security-Policy").count == 1)
        #expect(converted.compact.contains(#"policies: ["a.org-"#))
    }

    @Test func eachUpstreamGetsItsOwnCookie() throws {
        let sections = [81, 82].map { port in
            "listen a\(port)\n mode http\n bind :\(port)\n cookie ID insert\n server a 10.0.0.1:80 cookie a\n"
        }
        let converted = try Converted(sections.joined())
        #expect(converted.text.contains(#"cookie: "ID""#) && converted.text.contains(#"cookie: "ID-2""#))
        #expect(converted.conversion.warnings.isEmpty)
    }

    @Test func theDropInLiftsOnlyWhatTheFileNeeds() throws {
        let converted = try Converted(
            "user web apps; server { root /home/shop; location /a/ { proxy_pass http://unix:/tmp/a.sock; } }")
        #expect(
            converted.conversion.serviceDropIn == [
                "[Service]", "ProtectHome=read-only", "PrivateTmp=no", "SupplementaryGroups=apps",
            ])
        #expect(try Converted.nginx("root /srv/home;").conversion.serviceDropIn.isEmpty)
    }

    @Test func remindsOfRenewalAndOfTheAddress() throws {
        let reminders = try Converted.haproxy(" bind :443 ssl crt /etc/haproxy/shop.pem").conversion.reminders.joined()
        #expect(reminders.contains("Nothing renews") && reminders.contains("removes the cluster's address"))
        #expect(try Converted("vrrp_instance a {\n virtual_ipaddress { 10.0.0.9 }\n}").conversion.reminders.isEmpty)
    }
}
