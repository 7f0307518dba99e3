import Configuration
import Model
import Testing

@Suite struct ForeignSyntaxTests {
    private func problems(_ bytes: [UInt8]) -> [String] {
        do throws(ConfigurationProblems) {
            let expanded = try EnvironmentExpander.resolve(bytes, file: "g") { _ in nil }
            _ = try GatewayConfiguration.read(expanded, file: "g")
            return []
        } catch {
            return error.problems.map(\.description)
        }
    }

    private static let files: [(String, String)] = [
        ("listeners:\n  - name: web\n    port: ${PORT}\nroutes: []\n", "looks like YAML"),
        ("\u{feff}# node\r\ncluster: shop\r\n", "looks like YAML"),
        ("---\na: 1\n", "looks like YAML"),
        ("[[listeners]]\nname = \"web\"\n", "looks like TOML"),
        ("cluster = \"shop\"\n", "looks like TOML"),
        ("example.org:8080 {\n\trespond ok\n}\n", "looks like a Caddyfile"),
        ("{\n\temail a@example.org\n}\n:80 {\n\treverse_proxy app:80\n}\n", "looks like a Caddyfile"),
        ("server {\n  listen 80; # web\n}\n", "looks like nginx.conf"),
        ("listen 80;\nreturn 301 https://${host};\n", "looks like nginx.conf"),
        ("global\n  maxconn 100\n", "looks like haproxy.cfg"),
        ("vrrp_instance VI_1 {\n state MASTER\n}\n", "looks like keepalived.conf"),
        ("<VirtualHost *:80>\n</VirtualHost>\n", "looks like Apache"),
        ("listeners: [{ name: 'web', port: 80 }],\nroutes: [],\n", "outer braces are missing"),
        ("\"routes\":[]", "outer braces are missing"),
        ("```json5\n{}\n```\n", "code fence"),
        ("// nothing\n", "has no settings"),
        ("# web\n{ routes: [] }", "1:1: syntax: `#` instead of a value; a comment starts with //"),
        ("{\n  routes: [] # none\n}", "2:14: syntax: `#` after the value of \"routes\"; a comment starts with //"),
        ("{ routes: \u{201c}a\u{201d} }", "typographic quotes"),
        ("{ routes: \"a\u{201d} }", "typographic quotes"),
        ("{ \u{200b}routes: [] }", "U+200B instead of a key; delete this invisible character"),
        ("{ a: on }", "use true"),
        ("{ X-Env: 'a' }", "in quotes"),
        ("{\n  file_server : 1 2\n}", "expected a comma"),
    ]

    @Test(arguments: files) func namesTheCause(text: String, cause: String) {
        let found = problems(Array(text.utf8))
        #expect(found.count == 1 && found[0].contains(cause), "\(found)")
    }

    @Test(arguments: [2, 4], ["", "\u{feff}"]) func convertsWideEncodings(unitBytes: Int, mark: String) {
        let text = "{ a: 'caf\u{e9} \u{1f600}' }\r\n"
        let units = unitBytes == 2 ? (mark + text).utf16.map { UInt32($0) } : (mark + text).unicodeScalars.map(\.value)
        let littleEndian = units.map { unit in (0..<unitBytes).map { UInt8(truncatingIfNeeded: unit >> (8 * $0)) } }
        for bytes in [littleEndian.flatMap { $0 }, littleEndian.flatMap { $0.reversed() }] {
            #expect(WideTextEncoding.convertedToUTF8(bytes) == Array(text.utf8))
            let truncated = WideTextEncoding.convertedToUTF8(Array(bytes.dropLast()))
            #expect(
                problems(truncated) == ["g:1:1: syntax: the file is in UTF-\(unitBytes * 8); save the file in UTF-8"])
        }
        #expect(WideTextEncoding.convertedToUTF8(Array((mark + text).utf8)) == Array((mark + text).utf8))
    }

    @Test(arguments: [
        "basicAuth", "auth_basic", "htpasswd", "jwt", "forwardAuth", "auth_request", "key-auth", "ext_authz", "oidc",
        "acl", "hmac-auth", "requireLogin", "password",
    ])
    func accessKeysPointToAuth(key: String) {
        let found = gatewayProblems(oneRoute("'\(key)': 'x'"))
        #expect(found.count == 1 && found[0].split(separator: "; ")[1].contains("auth"), "\(found)")
    }

    private static let settings: [(String, String)] = [
        (oneRoute("waf: true"), "unknown key; `gwnode reference` lists"),
        (oneRoute("try_files: 1"), "fallback"),
        (oneRoute("slowStart: '1s'"), "belongs in the gateway file's upstreams[]"),
        (oneUpstream("backends: [], auth: 'basic'"), "belongs in the gateway file's routes[]"),
        ("routes: [], workers: 2", "belongs at the top of the node file"),
        (oneRoute("host: '.example.org'"), "use [\"example.org\", \"*.example.org\"]"),
        (oneRoute("host: 'a.org www.a.org'"), "use an array, such as [\"a.org\", \"www.a.org\"]"),
        (oneRoute("host: 'https://a.org'"), "use only the host name"),
        (oneRoute("host: 'my\u{2013}shop.org'"), "the dash U+2013"),
        (oneRoute("host: '$DOMAIN'"), "as ${DOMAIN}"),
        (oneRoute("securityHeaders: 'off'"), "; use false"),
        (oneRoute("compression: 'on'"), "; use true"),
        (oneRoute("deny: 'all'"), "allow already rejects"),
        (oneUpstream("backends: [], algorithm: 'least_conn'"), "use \"least-connections\""),
        (oneUpstream("backends: [], tls: true"), "use tls: {}"),
        (oneUpstream("backends: ['10.0.0.1:80 weight=2']"), "options are keys"),
        ("routes: [{ path: '~ ^/x', respond: {} }]", "regex"),
        ("routes: [{ path: '= /x', respond: {} }]", "use \"/x\" with pathType: \"exact\""),
        ("routes: [{ path: '/users/<int:id>', respond: {} }]", "use \"/users/{id}\""),
    ]

    @Test(arguments: settings) func translatesSetting(keys: String, hint: String) {
        let found = gatewayProblems(keys)
        #expect(found.count == 1 && found[0].contains(hint), "\(found)")
    }
}
