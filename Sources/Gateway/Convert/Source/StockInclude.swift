/// The files that nginx's packages and certbot install, which may be missing where a configuration is converted.
enum StockInclude {
    private static let fastCGIParameters = "fastcgi_param QUERY_STRING $query_string;"
    private static let scriptName = "fastcgi_param SCRIPT_FILENAME $document_root$fastcgi_script_name;"

    /// The directives that affect the conversion, by the file's path below nginx's directory.
    private static let contents: [String: String] = [
        "fastcgi_params": fastCGIParameters,
        "fastcgi.conf": scriptName + fastCGIParameters,
        "snippets/fastcgi-php.conf": "try_files $fastcgi_script_name =404; fastcgi_index index.php;" + scriptName,
        "snippets/snakeoil.conf": """
        ssl_certificate /etc/ssl/certs/ssl-cert-snakeoil.pem;
        ssl_certificate_key /etc/ssl/private/ssl-cert-snakeoil.key;
        """,
        "proxy_params": """
        proxy_set_header Host $http_host;
        proxy_set_header X-Real-IP $remote_addr;
        proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for;
        proxy_set_header X-Forwarded-Proto $scheme;
        """,
        "uwsgi_params": "", "scgi_params": "",
    ]

    /// Returns nil for a file of the same name in another directory, which is the user's own and may hold anything.
    static func text(of path: String) -> String? {
        if path.baseName.isOne(of: "mime.types options-ssl-nginx.conf") { return "" }
        let known = contents.first { name, _ in
            path == name || path == "./\(name)" || path.hasSuffix("/nginx/\(name)") || path.hasSuffix("/conf/\(name)")
        }
        return known?.value
    }

    static func onlyLoadsModules(_ pattern: String) -> Bool {
        ["modules-enabled/*.conf", "/nginx/modules/*.conf"].contains(where: pattern.hasSuffix)
    }

    /// Red Hat's stock server includes a directory that the package leaves empty.
    static func isUsuallyEmpty(_ pattern: String) -> Bool { pattern == "/etc/nginx/default.d/*.conf" }
}
