/// Translates `proxy_redirect` and the `proxy_cookie_` directives.
struct NginxReverseRewrite {
    let location: NginxLocation
    let target: NginxProxyTarget

    private var scope: NginxScope { location.scope }

    func add(to action: inout Action) {
        action.settings["rewrite", "locations"] = locations(after: action.pathChange)
        action.settings["rewrite", "cookies"] = cookies(of: action)
    }

    private func locations(after change: PathChange?) -> Setting {
        let lines = scope.all(["proxy_redirect"]).map { $0.used() }
        if lines.contains(where: { $0.value == "off" }) || lines.isEmpty && target.hasVariables { return false }
        var translatesPaths = false
        for line in lines where line.arguments.count == 2 {
            if Self.undoes(change, from: line.value, to: line.arguments[1]) {
                translatesPaths = true
            } else if line.value == "http://" {
                line.report("a backend's redirects to the public host keep http://; let it read X-Forwarded-Proto")
            } else if line.value != line.arguments[1] {
                line.report(
                    "only redirects that name the backend's own address are translated, to the requested host; see "
                        + "`locations` in docs/traffic/rewriting.md")
            }
        }
        return translatesPaths ? true : "backend"
    }

    private func cookies(of action: Action) -> Setting? {
        var translatesPaths = false
        var attributes: [(name: String, line: Directive)] = []
        for line in activeLines("proxy_cookie_path") {
            // Before nginx had `proxy_cookie_flags`, people appended the attributes to the path.
            let parts = line.arguments[1].split(separator: ";").map { String($0).words.joined() }
            attributes += parts.dropFirst().map { ($0.lowercased(), line) }
            if Self.undoes(action.pathChange, from: line.value, to: parts.first ?? "") {
                translatesPaths = true
            } else if parts.first != line.value {
                line.fail("a cookie's path can only be translated as the request's is; let the application set it")
            }
        }
        for line in activeLines("proxy_cookie_flags") {
            if line.value.isOne(of: "~ ~.* ~. ~.+") {
                attributes += line.arguments.dropFirst().map { ($0.lowercased(), line) }
            } else {
                line.report("single cookies get no attributes; let the application set them")
            }
        }
        // Any change of cookies makes the gateway translate their paths too.
        let mayChange = translatesPaths || action.pathChange == nil && !scope.rewritesPath
        let translatesDomain = translatesDomain(of: action, mayChange: mayChange)
        let flags = Self.flags(for: attributes, mayChange: mayChange)
        return flags.unlessEmpty ?? (translatesPaths || translatesDomain ? true : nil)
    }

    private func translatesDomain(of action: Action, mayChange: Bool) -> Bool {
        let sentHost = action.settings["rewrite", "host"]?.allTexts.first.map { Endpoint($0).host }
        var translates = false
        for line in activeLines("proxy_cookie_domain") {
            if mayChange, line.value == sentHost {
                translates = true
                line.report("these cookies get no Domain, so they are valid for the requested host alone")
            } else {
                line.report("cookies keep their Domain, and browsers ignore a foreign one; let the application omit it")
            }
        }
        return translates
    }

    private static func flags(for attributes: [(name: String, line: Directive)], mayChange: Bool) -> Members {
        var flags = Members()
        for (name, line) in attributes where !name.isEmpty {
            if !mayChange {
                line.report("cookies get no attributes, because `rewrite.cookies` would change their paths too")
            } else if let key = ["secure": "secure", "httponly": "httpOnly"][name] {
                flags[key] = true
            } else {
                line.report("only Secure and HttpOnly are added; let the application set SameSite and the others")
            }
        }
        return flags
    }

    /// Leaves out the lines that say `off`.
    private func activeLines(_ name: String) -> [Directive] {
        scope.all([name]).filter { $0.used().arguments.count > 1 }
    }

    private static func undoes(_ change: PathChange?, from backendPath: String, to publicPath: String) -> Bool {
        change?.replacement.withoutFinalSlash == backendPath.withoutFinalSlash
            && change?.prefix?.withoutFinalSlash == publicPath.withoutFinalSlash
    }
}
