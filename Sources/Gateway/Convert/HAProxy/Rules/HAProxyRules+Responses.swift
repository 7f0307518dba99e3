/// The rules that end a request, and those that change its response.
extension HAProxyRules {
    /// Passes the request to an upstream of this backend.
    func forward(to upstream: String) -> Rule.Effect {
        let settings = ["upstream": .text(upstream)] + HAProxyRouteSettings(frontend: frontend, backend: proxy).members
        let last = Rule.Effect.finish { action in
            action.settings += settings
            // HAProxy does not translate a backend's URLs back.
            if action.pathChange != nil || action.settings["rewrite", "host"] != nil {
                action.settings["rewrite", "locations"] = false
            }
        }
        let edits = responseEdits("http-response", oldNames: "rspadd rspdel rspidel rsprep rspirep".words)
        let added = HAProxyAddedHeaders(frontend: frontend, backend: proxy, draft: context.draft).rules
        return .jump(added + edits + responseEdits("http-after-response") + [Rule(proxy.section, last)])
    }

    func respond(_ status: Int, at line: Directive) -> Rule.Effect {
        finish(with: ["respond": .object(errorPages.response(status))], at: line)
    }

    func reply(_ verb: String, _ line: Directive) throws(Unsupported) -> Rule.Effect {
        if verb == "auth" { return .respond(401) }
        if verb == "use-service" {
            guard line.value == "prometheus-exporter" else { throw Unsupported("the gateway runs no Lua services") }
            line.report(HAProxyStatistics.note)
            return .respond(404)
        }
        let defaultStatus = verb == "return" ? 200 : 403
        let reply = try HAProxyReply(line, defaultStatus: defaultStatus, pages: errorPages, format: format(for: line))
        let usesErrorPage = verb != "return" && reply.response["body"] == nil
        let response = usesErrorPage ? errorPages.response(reply.status) : reply.response
        let addHeaders = Rule.Effect.edit { action in
            for header in reply.headers { action.responseHeaders.apply(.add, header.name, .text(header.template)) }
        }
        return .jump([Rule(line, addHeaders), Rule(line, finish(with: ["respond": .object(response)], at: line))])
    }

    /// `{host}` has no port, so listeners on unusual ports get another target.
    func redirect(_ line: Directive) throws(Unsupported) -> Rule.Effect {
        let redirect = try HAProxyRedirect(line)
        var format = format(for: line)
        format.host = "{host}"
        let withoutPort = try redirect.settings(format)
        format.host = "{host}:{port}"
        let withPort = try redirect.settings(format)
        let usual = finish(with: withoutPort, at: line)
        guard withPort != withoutPort, !redirect.target.contains("]:") else { return usual }
        let unusual = binds.filter { $0.port != ($0.hasTLS ? "443" : "80") }
        if unusual.count < binds.count, line.arguments.contains(where: { $0.lowercased().contains("hdr(host)]") }) {
            line.report("if another port is mapped to 80 or 443, the redirect omits it; then add `:{port}` in `to`")
        }
        // For a Host without a port, `{port}` is the scheme's default, which would be wrong for the other scheme.
        let keepingScheme = unusual.filter { !redirect.target.hasPrefix($0.hasTLS ? "http:" : "https:") }
        if keepingScheme.count < unusual.count {
            line.report("a redirect to the other scheme omits the port of the client's URL; add the right one to `to`")
        }
        return .jump([Rule(line, if: .listeners(keepingScheme), finish(with: withPort, at: line)), Rule(line, usual)])
    }

    /// Unlike `http-response`, `http-after-response` also changes HAProxy's own responses.
    private func finish(with settings: Members, at line: Directive) -> Rule.Effect {
        .jump(responseEdits("http-after-response") + [Rule(line, .finish(with: settings))])
    }

    /// A response passes the backend's rules, and then the frontend's.
    private func responseEdits(_ family: String, oldNames: [String] = []) -> [Rule] {
        let names = (HAProxyHeaderChange.verbs + ["replace-header"]).map { "\(family) \($0)" } + oldNames
        let own = proxy.all(names)
        guard !isFrontend else { return own.compactMap(responseEdit) }
        // The rules of defaults that both sections share run only once.
        let outer = frontend.all(names).filter { line in !own.contains { $0 === line } }
        return own.compactMap(responseEdit) + outer.compactMap(entering(frontend).responseEdit)
    }

    private func responseEdit(_ line: Directive) -> Rule? {
        if let condition = try? condition(of: line), condition.tests.allSatisfy(\.isAboutListeners),
            let edit = Self.cookieEdit(line) ?? Self.headerEdit(line)
        {
            return Rule(line.used(), if: condition, .edit(edit))
        }
        let header = line.value.lowercased()
        if header.hasPrefix("access-control-allow-origin") {
            line.fail(
                "browsers need this header for requests from other sites; see `cors` in docs/traffic/rewriting.md")
        } else if header.contains("location") {
            line.report("clients get the backend's redirects unchanged; `rewrite.locations` can translate them")
        } else if header.contains("set-cookie") {
            line.report("this change of cookies is left out; `rewrite.cookies` can add Secure and HttpOnly")
        }
        return nil
    }

    private static func headerEdit(_ line: Directive) -> ((inout Action) -> Void)? {
        guard let header = try? HAProxyHeaderChange.parse(line, LogFormat(seesRequestHeaders: false)),
            let template = header.template, Setup.isPublic(header.name, template)
        else { return nil }
        return { $0.responseHeaders.apply(header.change, header.name, .text(template)) }
    }

    /// Recognises a rule that appends attributes to every cookie.
    private static func cookieEdit(_ line: Directive) -> ((inout Action) -> Void)? {
        let words = line.wordsBeforeCondition.map { $0.lowercased() }
        let subject = words.dropLast().joined().filter { !"^$ ".contains($0) }
        guard subject.isOne(of: "set-cookie(.*) set-cookie(.+) (set-cookie:.*)"),
            let appended = words.last?.removing(prefix: "\\1;")
        else { return nil }
        var flags = Members()
        for attribute in appended.replacing(";", with: " ").words {
            switch attribute {
            case "secure": flags["secure"] = true
            case "httponly": flags["httpOnly"] = true
            default: line.report("cookies get no other attributes than Secure and HttpOnly")
            }
        }
        guard let cookies = flags.unlessEmpty else { return nil }
        return { action in
            if action.pathChange != nil || action.settings["rewrite", "host"] != nil {
                line.report("the Path and Domain of cookies are also translated to the public ones")
            }
            action.settings += ["rewrite": ["cookies": cookies]]
        }
    }
}
