/// Translates the `fastcgi_param` lines of a location.
struct NginxFastCGIParameters {
    let scope: NginxScope
    let root: NginxRoot?

    /// The values for which the gateway's own variable has the same meaning, besides the variable of the same name.
    private static let standardValues: [String: [String]] = [
        "QUERY_STRING": ["$args"], "REQUEST_METHOD": [], "CONTENT_TYPE": [], "CONTENT_LENGTH": [], "REQUEST_URI": [],
        "SCRIPT_NAME": ["$fastcgi_script_name"], "DOCUMENT_URI": ["$uri"], "DOCUMENT_ROOT": ["$realpath_root"],
        "SERVER_PROTOCOL": [], "REQUEST_SCHEME": ["$scheme"], "HTTPS": [], "GATEWAY_INTERFACE": ["CGI/1.1"],
        "SERVER_SOFTWARE": ["nginx/$nginx_version", "nginx"], "REMOTE_ADDR": [], "REMOTE_PORT": [], "REMOTE_USER": [],
        "SERVER_ADDR": [], "SERVER_PORT": [], "SERVER_NAME": ["$host"], "REDIRECT_STATUS": ["200"], "HTTP_PROXY": [""],
        "PATH_INFO": ["$fastcgi_path_info", "$_fastcgi_path_info"],
        "HTTP_X_FORWARDED_FOR": ["$proxy_add_x_forwarded_for"],
    ]

    /// Of several lines with one name, php-fpm takes the last.
    func line(_ name: String) -> Directive? { scope.all(["fastcgi_param"]).last { $0.value == name } }

    /// The value with what is known before any request.
    func value(of line: Directive) -> String {
        let value = scope.expandingConstants(line.arguments.dropFirst().first ?? "")
        guard let root else { return value }
        return value.replacing("$document_root", with: root.directory).replacing("$realpath_root", with: root.directory)
    }

    func members(_ draft: Draft) -> Members {
        var members = Members()
        for lines in scope.all(["fastcgi_param"]).grouped(by: \.value) {
            guard let line = lines.last, line.value != "SCRIPT_FILENAME" else { continue }
            if isStandard(line) {
                line.drop("the gateway or php-fpm sets the standard CGI variables, such as QUERY_STRING, itself")
            } else if let template = template(of: line) {
                members[line.value] = draft.setup.hidingSecret(template, named: line.value, from: line.used())
            } else {
                recordMissingPlaceholder(of: line)
            }
        }
        return members
    }

    private func isStandard(_ line: Directive) -> Bool {
        let value = line.arguments.dropFirst().first ?? ""
        let values = Self.standardValues[line.value]
        if line.value == "SERVER_NAME", value == "$server_name" { return template(of: line) == "{host}" }
        if line.value == "PATH_TRANSLATED" { return value.hasPrefix("$document_root") }
        if value == "$" + line.value.lowercased() { return values != nil || line.value.hasPrefix("HTTP_") }
        return values?.contains(value) == true
    }

    /// Variables cannot hold headers, and the path is the client's, whereas nginx has the rewritten one.
    private func template(of line: Directive) -> String? {
        guard let template = scope.template(value(of: line)) else { return nil }
        return ["}[", "{path}", "{query}"].contains(where: template.contains) ? nil : template
    }

    private func recordMissingPlaceholder(of line: Directive) {
        let advice = "see `parameters` in docs/traffic/php.md"
        if line.value.hasPrefix("HTTP_") {
            line.fail("a client could supply this value; set the header in `requestHeaders`")
        } else if line.value == "HTTPS" {
            line.report("it is on if the client used TLS; behind another proxy, that needs `clients.trustedProxies`")
        } else if line.value == "PATH_INFO", value(of: line) == "$fastcgi_script_name" {
            line.report("scripts get what follows their name, and not the name itself; \(advice)")
        } else if Self.standardValues[line.value] != nil || line.value.hasPrefix("PHP_") {
            line.fail("the value has no placeholder, so scripts would get another request; \(advice)")
        } else {
            line.report("the value has no placeholder, so scripts do not get this variable; \(advice)")
        }
    }
}
