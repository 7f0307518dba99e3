/// A location, or a server for the requests that match none of its locations.
struct NginxLocation {
    let scope: NginxScope
    private(set) var modifier = ""
    /// Percent-encoded, and empty unless the location has a prefix or an exact path.
    private(set) var path = ""
    private(set) var condition = Condition.always
    /// Whether every path that it matches has `.php` in it.
    private(set) var matchesOnlyScripts = false

    var isPrefix: Bool { modifier == "" || modifier == "^~" }
    private var block: Directive { scope.block }

    init(scope: NginxScope) { self.scope = scope }

    init(parsing scope: NginxScope) throws(Unsupported) {
        let text = scope.block.arguments.joined()
        (self.scope, modifier) = (scope, ["=", "^~", "~*", "~"].first(where: text.hasPrefix) ?? "")
        let source = String(text.dropFirst(modifier.count))
        if modifier.hasPrefix("~") {
            let expression = try SearchExpression(source, ignoresCase: modifier == "~*", isDecoded: true)
            (condition, matchesOnlyScripts) = (try expression.pathCondition(), expression.requires(".php"))
        } else {
            path = PathLiteral.encoding(source)
            (condition, matchesOnlyScripts) = (.path(path, isExact: modifier == "="), path.hasSuffix(".php"))
        }
    }

    func rules(in server: NginxServer) -> [Rule] {
        if let line = scope.last("internal")?.used() {
            for child in block.children { child.drop("clients cannot reach an internal location") }
            block.all("alias").last?.fail("X-Accel-Redirect has no effect; let the application send these files")
            if block.all("fastcgi_pass").isEmpty { return [Rule(block, .respond(404))] }
            // A route that refused the script's own path would also refuse the requests that lead to the script.
            line.report("requests for the script's own path are redirected to /, instead of getting 404")
            return [Rule(block, .finish(with: ["redirect": ["to": "/", "status": 302]]))]
        }
        let content = [block].converted { _ in try self.content(in: server) }.first ?? [Rule(block, .respond(403))]
        let rules = [NginxAccess.refusal(in: scope, server.draft)] + content
        return block.name == "server" ? rules : NginxRewrites(scope: scope).rules(then: rules)
    }

    private func content(in server: NginxServer) throws(Unsupported) -> [Rule] {
        let isProxy = !block.all("proxy_pass", "grpc_pass").isEmpty
        var (action, handler, reach) = (Action(), scope, Condition.always)
        if !isProxy {
            guard let files = try NginxFiles(self, server) else { return [Rule(block, .respond(404))] }
            (action.settings, action.base, handler) = (files.settings, files.base, files.handler ?? scope)
            if files.isSingleFile { reach = .path(path, isExact: true) }
        }
        for line in handler.block.all("proxy_pass", "grpc_pass").suffix(1) {
            let location = isProxy ? self : NginxLocation(scope: handler)
            if [line].converted({ try NginxProxy(location: location).add($0, to: &action, in: server) }).isEmpty {
                return [Rule(block, .respond(502))]
            }
        }
        for page in handler.all(["error_page"])
        where page.arguments.contains(where: { $0.hasPrefix("=") || $0.hasPrefix("@") }) {
            page.fail("it sends failed requests elsewhere; see `files.fallback`, `errors` and backup backends")
        }
        NginxRouteSettings.add(of: scope, handler: handler, to: &action, in: server)
        // After an internal redirect, the access rules of the other location apply too.
        var rules = handler.block === block ? [] : [NginxAccess.refusal(in: handler, server.draft)]
        if ["allow", "deny", "auth_basic"].contains(where: {
            handler.last($0) != nil && handler.last($0) !== scope.last($0)
        }) {
            block.used().report(
                "its files get the access rules of the location in line \(handler.block.line.number) too")
        }
        // A prefix such as `/api` also takes `/apis`, but only whole segments can be replaced.
        if let prefix = action.pathChange?.prefix ?? action.base {
            rules.append(Rule(block, if: .not(.all([reach, PathChange.segments(prefix)])), .respond(404)))
        }
        let finish = Rule.Effect.finish { [action] earlier in
            let (change, settings) = (earlier.pathChange ?? action.pathChange, action.settings + earlier.settings)
            earlier = action
            (earlier.pathChange, earlier.settings) = (change, settings)
        }
        return rules + [Rule(block, finish)]
    }
}
