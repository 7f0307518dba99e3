import Convert
import Testing

struct NginxFilesTests {
    private static let php = #"location ~ \.php$ { fastcgi_pass 127.0.0.1:9000; }"#

    @Test(arguments: [
        ("", "followLinks: true, precompressed: false"),
        ("gzip_static on; charset utf-8;", "followLinks: true }"),
        ("disable_symlinks on;", #"root: "/srv/a", precompressed"#),
        ("types { text/plain html; }", #"html: "text/plain""#),
        ("types { }", #"svg: "application/octet-stream""#),
        ("charset utf-8; include mime.types; types { model/obj obj; }", #"types: { obj: "model/obj" }"#),
        ("error_page 404 =200 /index.html;", #"fallback: "/index.html""#),
        ("location /up { alias /srv/up.json; }", #"index: "up.json""#),
        ("location /v1.0 { alias /srv/v1.0; }", #"root: "/srv/v1.0""#),
        (#"location ~ \.(js|wasm)$ { location ~ \.wasm$ { expires 1s; } }"#, "max-age=1"),
        ("default_type text/plain;", #""*": "text/plain""#),
        ("charset koi8-r;", #"html: "text/html; charset=koi8-r""#),
        ("try_files $uri =404;", "index: []"),
        ("location /b { alias /srv/c; }", #"path: "/b", priority: 1"#),
        (#"location ~ /\.(?!ab) { deny all; }"#, "([^a].*|a([^b].*)?)?"),
        ("location /b/ { alias /srv/c/; try_files $uri /b/index.html; }", #"fallback: "/index.html""#),
        ("location ~ ^/b/(.*)$ { alias /srv/c/$1; }", #"root: "/srv/c""#),
        ("index index.html index.php; \(php)", #"index: ["index.html", "index.php"]"#),
        ("try_files $uri /index.php?$args; \(php)", "onlyScript: true"),
        ("try_files $uri $uri.php?$args; \(php)", #"extensions: ["php"]"#),
        ("", "types: { htm: text/html, html: text/html }"),
        ("charset koi8-r;", "css: text/css"),
        (#"index index.php; location ~ ^/(b|c)/.+\.php$ { fastcgi_pass 127.0.0.1:1; }"#, "path: /c, pathType: exact"),
        ("index index.php; location = /b/index.php { fastcgi_pass 127.0.0.1:1; }", "path: /b/, pathType: exact"),
        (
            #"index index.php; try_files $uri $uri/ /index.php; location ~ \.php$ { internal; fastcgi_pass a:1; }"#,
            "pathReadings: []"
        ),
        (#"try_files $uri $uri.html =404; location ~ \.html$ { deny all; }"#, "pathReadings: []"),
        (#"location ~ \.html$ { internal; } location ~ /\. { deny all; }"#, "pathReadings: []"),
        ("location /b/ { deny all; add_header A b always; }", "403 }, responseHeaders"),
        ("gzip on; location /b/ { try_files /dev/null =404; }", "respond: { status: 404 } }"),
        (#"index index.php; location ~ ^/b/.+\.php$ { fastcgi_pass 127.0.0.1:1; }"#, "[^.p])*/"),
        (php, "ignoreHtaccess: true"),
        ("fastcgi_param SERVER_PORT 443; \(php)", #"SERVER_PORT: "443""#),
        ("fastcgi_param HTTP_HOST $host; \(php)", #"HTTP_HOST: "{host}""#),
        (
            #"location ~ \.php$ { fastcgi_pass php:9000; fastcgi_param SCRIPT_FILENAME /app$fastcgi_script_name; }"#,
            #"protocol: "fastcgi", root: "/app""#
        ),
        (#"location ~ ^/(a|b)$ { deny all; }"#, #"regex: "^/(a|b)$""#),
        ("location /b/ { deny all; }", #"pathReadings: ["slashes", "newline"]"#),
        ("location = /a.json { return 200 1; }", #"type: "application/json""#),
    ])
    func converts(lines: String, expected: String) throws {
        let converted = try Converted.nginx("root /srv/a; \(lines)")
        #expect(converted.compact.replacing("\"", with: "").contains(expected.replacing("\"", with: "")))
        #expect(converted.problems.isEmpty)
        #expect(converted.conversion.warnings.isEmpty)
    }

    @Test(arguments: [
        ("location /b/ { internal; } location / { proxy_pass http://a; }", "X-Accel-Redirect"),
        ("if ($request_uri = /index.php) { return 301 /; }", "also tests the query"),
        ("if (!-e $request_filename) { return 404; } location / { proxy_pass http://a; }", "other content"),
        ("try_files $uri @b; location @b { rewrite ^ @b last; }", "one fallback"),
        (#"location ~ \.html$ { internal; } location = /b/index.html { deny all; }"#, "also restricts the files"),
        ("autoindex on;", "lists no directories"),
        ("location /.hidden/ { }", "start with a dot"),
        ("try_files $uri /index.php;", "takes its script"),
        ("try_files $uri /index.php =404; \(php)", "one fallback"),
        ("fastcgi_param REMOTE_ADDR $http_x_client; \(php)", "another request"),
        ("rewrite ^/b/(.*) /c/$1 last; location /c/d { deny all; }", "several locations"),
        ("if ($http_x_forwarded_proto != https) { return 301 https://a/; }", "trustedProxies"),
        ("if ($arg_debug) { return 403; }", "no route has this condition"),
        ("location / { error_page 418 = @b; return 418; } location @b { proxy_pass http://b; }", "elsewhere"),
    ])
    func leavesUnconverted(lines: String, advice: String) throws {
        let converted = try Converted.nginx("root /srv/a; \(lines)")
        #expect(!converted.conversion.isComplete)
        #expect(converted.text.contains(advice))
    }

    @Test(arguments: [
        ("if (-f $document_root/maintenance.html) { return 503; }", "to maintenance"),
        ("underscores_in_headers on; \(php)", "such as api_key"),
        ("try_files $uri.html $uri =404;", "the exact name wins"),
        ("try_files $uri /index.html;", "adds the final slash"),
        (php, "It must not exist"),
        ("error_page 404 /404.html;", "/srv/a/404.html cannot be read"),
        ("try_files $uri /index.html;", "only pages get the fallback"),
        (#"location ~ \.php$ { fastcgi_pass php:9000; }"#, "each node needs the .php files in /srv/a"),
        ("location /b { proxy_pass http://b/c; }", "/b-x get 404"),
    ])
    func reports(lines: String, note: String) throws {
        let converted = try Converted.nginx("root /srv/a; \(lines)")
        #expect(converted.conversion.isComplete)
        #expect(converted.everything.contains(note))
    }

    @Test(arguments: ["on", "off"])
    func anErrorPageReplacesThatOfABackendOnlyIfErrorsAreIntercepted(flag: String) throws {
        let text = """
            server {
                error_page 502 /50x.html;
                location = /50x.html { root /srv/errors; internal; }
                location / { proxy_pass http://a; proxy_intercept_errors \(flag); }
            }
            """
        let converted = try Converted(text, files: ["/srv/errors/50x.html": "Back soon"])
        #expect(converted.conversion.isComplete)
        #expect(converted.compact.contains(#""502": { body: "${file:/srv/errors/50x.html}", type: "text/html""#))
        #expect(converted.compact.contains("backends: true") == (flag == "on"))
        #expect(converted.compact.contains(#""503": { body: "${file:/srv/errors/50x.html}", type: "text/html" }"#))
    }

    @Test func stockTypesAreNotListedOneByOne() throws {
        let converted = try Converted(
            "server { root /srv; include /etc/mime.types; }", files: ["/etc/mime.types": "types { image/png png; }"])
        #expect(converted.conversion.directives.first { $0.name == "image/png" }?.followsItsBlock == true)
    }

    @Test(arguments: ["a b", "a b c"])
    func aRouteIsLeftOutIfEarlierOnesTakeAllItsHosts(names: String) throws {
        let redirects = "if ($host = a) { return 301 /a; } if ($host = b) { return 301 /b; }"
        let converted = try Converted(
            "server { return 204; } server { server_name \(names); \(redirects) return 404; }")
        #expect(converted.compact.contains("status: 404") == names.contains("c"))
    }

    @Test func aPageForMissingFilesIsServedFromTheRoot() throws {
        let converted = try Converted(
            "server { root /srv; error_page 404 /404.html; }", files: ["/srv/404.html": "Gone"])
        #expect(converted.compact.contains(#"notFound: "/404.html""#))
    }

    @Test func copiesNoPasswordFromACondition() throws {
        let converted = try Converted.nginx("if ($http_x_origin_verify != hunter2) { return 403; } return 204;")
        #expect(converted.conversion.isComplete)
        #expect(!converted.everything.contains("hunter2"))
    }
}
