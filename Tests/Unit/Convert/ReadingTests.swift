import Convert
import Testing

struct ReadingTests {
    private static let samples = [
        "frontend www # é\n\tbind :80\n\tdefault_backend \"app\"\nbackend 'app'\n\tserver a 10.0.0.1:80",
        "server { # é\n\tlisten 80;\n\tlocation \"/\" {proxy_pass 'http://10.0.0.1';}\n}",
        "! é\nvrrp_instance a\n{\n\tvirtual_ipaddress {10.0.0.1/24}\n}",
    ]

    @Test(arguments: samples)
    func readsFilesAsEditorsSaveThem(text: String) throws {
        let expected = try Converted(text)
        #expect(expected.problems.isEmpty)
        let spellings = [
            Array(text.replacing("\n", with: "\r\n").utf8), Array(text.replacing("\n", with: "\r").utf8),
            Array("\u{feff}\(text)\n\n".utf8),
            text.unicodeScalars.map { UInt8($0.value) },
            ("\u{feff}" + text).utf16.flatMap { [UInt8($0 & 0xff), UInt8($0 >> 8)] },
        ]
        for bytes in spellings { #expect(try Converted(bytes: [bytes]).text == expected.text) }
    }

    @Test(arguments: [
        ("server {\n listen 80\n}", "file1:2: this directive lacks its final ;"),
        ("\nserver {\n listen 80;", "file1:2: this block lacks its closing }"),
        ("server { }\n}", "file1:2: this } closes no block"),
        ("server {\n return 200 'a;\n}", "file1:2: this quotation mark is never closed"),
        ("frontend a\n bind \":80\n", "file1:2: this quotation mark is never closed"),
        ("frontend a\n bind :{{ port }}\n", "file1:2: this is a template"),
        ("vrrp_instance a {\n{% if a %}\n}", "file1:2: this is a template"),
        ("server {\n listen ${PORT};\n}", "file1:2: this is a template"),
        ("include self;", "self:1: self includes itself"),
        (String(repeating: "server {\n", count: 40), "nested more than 32 deep"),
        ("include twice0;", "exceeds 16 MiB or 20000 files"),
        ("a.org {\n header A \"b; c\"\n reverse_proxy :81\n}", "file1:3: this looks like a Caddyfile"),
        ("http:\n  routers:\n", "file1:2: this looks like Traefik's"),
        ("<VirtualHost *:80>\n", "file1:1: this looks like Apache's"),
        ("server {\n\u{a0} listen 80;\n}", "file1:2: this line has a no-break"),
        ("frontend\u{a0}a\n", "file1:1: this line has a no-break"),
        ("\n", "file1:1: it is empty"),
        ("hello: world\n", "file1:1: this is no haproxy.cfg"),
    ])
    func namesTheLineOfAnUnreadableFile(text: String, message: String) {
        var files = ["self": "include self;", "twice15": ""]
        for level in 0..<15 { files["twice\(level)"] = String(repeating: "include twice\(level + 1);", count: 2) }
        let error = #expect(throws: SourceError.self) { try Converted(text, files: files) }
        #expect(error?.description.contains(message) == true)
    }

    @Test func readsTheOutputOfNginxT() throws {
        let converted = try Converted(
            """
            nginx: the configuration file /etc/nginx/nginx.conf syntax is ok
            # configuration file /etc/nginx/nginx.conf:
            http { include /etc/nginx/conf.d/*.conf; include sites/*; }

            # configuration file /etc/nginx/sites/shop: \t
            server {
                return 204;
            }
            """)
        #expect(converted.conversion.isComplete)
        #expect(converted.lines(.reported).isEmpty)
        #expect(converted.text.contains("// /etc/nginx/sites/shop:2 return"))
    }

    @Test func aMissingIncludeMayHoldAccessRules() throws {
        #expect(try Converted.nginx("include snippets/office-only.conf; return 204;").lines(.unconverted) == [2])
        #expect(try Converted.nginx("include fastcgi_params; include mime.types; return 204;").conversion.isComplete)
    }

    @Test func onlyAPackagesFileHasAStandIn() throws {
        let stock = try Converted.nginx("location / { include /etc/nginx/proxy_params; proxy_pass http://10.0.0.1; }")
        #expect(stock.conversion.isComplete && !stock.compact.contains("host:"))
        #expect(try Converted.nginx("include custom/proxy_params; return 204;").lines(.unconverted) == [2])
    }

    @Test func readsOldSpellings() throws {
        let converted = try Converted(
            #"""
            listen web 0.0.0.0:80
                mode http
                contimeout 4000
                block if { path /a }
                reqadd X-Env:\ prod
                reqrep ^([^\ :]*)\ /api/(.*) \1\ /\2
                option httpchk HEAD /up HTTP/1.1\r\nHost:\ example.org
                server a 10.0.0.1 check
            """#)
        for part in [
            #"connect: "4s""#, "status: 403", #""X-Env": "prod""#, #"replacePrefix: "/""#, #"host: "example.org""#,
            "10.0.0.1:80",
        ] {
            #expect(converted.compact.contains(part))
        }
        #expect(converted.conversion.isComplete)
    }
}
