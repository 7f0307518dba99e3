/// A location, or a server for the requests that match none of its locations.
struct NginxLocation {
    private(set) var scope: NginxScope
    private(set) var modifier: String = ""
    /// Percent-encoded, and empty unless the location has a prefix or an exact path.
    private(set) var path: String = ""
    /// The regular expression, as it is written.
    private(set) var expression: String?
    private(set) var condition: Condition = .always
    /// Whether every path that it matches has `.php` in it.
    private(set) var matchesOnlyScripts: Bool = false
    /// All the paths that it matches, if `condition` has only the scripts among them that are to run.
    private var widerCondition: Condition?
    /// Whether it stands for the other ones.
    private(set) var isRemainder: Bool = false

    var isPrefix: Bool { modifier == "" || modifier == "^~" }
    var isExact: Bool { modifier == "=" }
    var isInternal: Bool { scope.last("internal") != nil }
    var isProxy: Bool { !block.all("proxy_pass", "grpc_pass").isEmpty }
    var hasBackend: Bool { isProxy || !block.all("fastcgi_pass").isEmpty }
    var runsScripts: Bool { !isRemainder && !block.all("fastcgi_pass").isEmpty }
    private var block: Directive { scope.block }

    /// The path of the directory that it names, with a final slash.
    var directory: String? {
        if path.hasSuffix("/") { return path }
        return isPrefix && !path.baseName.contains(".") ? path + "/" : nil
    }

    /// The directories that its path or expression spells out, each with a final slash.
    var namedDirectories: [String] {
        let starts = expression.flatMap { try? SearchExpression($0, isDecoded: true).literalStarts } ?? [path]
        return starts.map { start in
            var segments = start.split(separator: "/")
            if !start.hasSuffix("/"), segments.last?.contains(".") == true { segments.removeLast() }
            return "/" + segments.map { $0 + "/" }.joined()
        }.distinct
    }

    /// An expression for extensions is taken to match no directory.
    var matchesDirectories: Bool {
        guard let expression else { return isPrefix || path.hasSuffix("/") }
        return !(expression.contains("\\.") && expression.hasSuffix("$"))
    }

    init(scope: NginxScope) { self.scope = scope }

    init(parsing scope: NginxScope) throws(Unsupported) {
        self.scope = scope
        let text = scope.block.arguments.joined()
        modifier = ["=", "^~", "~*", "~"].first(where: text.hasPrefix) ?? ""
        let source = String(text.dropFirst(modifier.count))
        guard modifier.hasPrefix("~") else {
            path = PathLiteral.encoding(source)
            condition = .path(path, isExact: isExact)
            matchesOnlyScripts = path.hasSuffix(".php")
            return
        }
        expression = source
        var search = try SearchExpression(source, ignoresCase: modifier == "~*", isDecoded: true)
        if let narrowed = try runnableScripts(among: search, source) {
            widerCondition = try search.pathCondition()
            search = narrowed
        }
        condition = try search.pathCondition()
        matchesOnlyScripts = search.requires(".php")
    }

    /// A route has only one expression, so the scripts that run need another one than the location's other paths.
    private func runnableScripts(among search: SearchExpression, _ source: String) throws(Unsupported)
        -> SearchExpression?
    {
        guard let allowlist = NginxScriptAllowlist(in: block) else {
            return block.all("fastcgi_pass").isEmpty ? nil : search.narrowed(toExtension: "php")
        }
        guard modifier == "~", source.hasPrefix("\\.php") else { throw .rewrite }
        return try SearchExpression(allowlist.allowedStart + ".*" + source, isDecoded: true)
    }

    var remainder: NginxLocation? {
        guard let widerCondition else { return nil }
        var location = self
        location.condition = widerCondition
        location.isRemainder = true
        return location
    }

    func entering(_ branch: Directive?) -> NginxLocation {
        var location = self
        location.scope = branch.map(scope.entering) ?? scope
        return location
    }

    func refusesEveryone(in server: NginxServer) -> Bool {
        server.holds(NginxAccess.refusal(in: scope, server.draft).condition, for: PathLiteral("/"))
    }

    /// Accounts for the lines that would serve requests, if none gets that far.
    func dropContent() {
        for line in block.all("try_files", "proxy_pass", "grpc_pass", "fastcgi_pass") { line.drop(Note.unused) }
    }

    func rules(in server: NginxServer) -> [Rule] {
        if let line = scope.last("internal") {
            account(forInternal: line.used(), in: server)
            return [Rule(block, .respond(404))]
        }
        if isRemainder { return remainderRules(in: server) }
        if block.name == "server" { return NginxContent(location: self, server: server).rules() }
        let rules = NginxRewrites(location: self, server: server).rules { branch in
            NginxContent(location: self, server: server, branch: branch).rules()
        }
        return limitedMethodRules(in: server) + rules
    }

    private func remainderRules(in server: NginxServer) -> [Rule] {
        guard let allowlist = NginxScriptAllowlist(in: block) else {
            block.report("only .php files are run; the other paths that it matches get 403")
            return [Rule(block, .respond(403))]
        }
        return NginxRewrites(location: self, server: server).rules { branch in
            NginxContent(location: self, server: server, branch: branch).rules { () throws(Unsupported) in
                [try allowlist.targetOfOthers(in: server)]
            }
        }
    }

    /// For the methods that `limit_except` does not list, nginx runs none of the location's `return`, `rewrite` and `if`.
    private func limitedMethodRules(in server: NginxServer) -> [Rule] {
        guard let limit = block.all("limit_except").last, !block.all("return", "rewrite", "if").isEmpty else {
            return []
        }
        var methods = Set(limit.arguments.map { $0.uppercased() })
        if methods.contains("GET") { methods.insert("HEAD") }
        return [Rule(limit, if: .not(.methods(methods)), .jump(NginxContent(location: self, server: server).rules()))]
    }

    /// An internal location to which no directive leads is there for the `X-Accel-Redirect` of a backend.
    private func account(forInternal line: Directive, in server: NginxServer) {
        let isReferenced = server.redirectsInternally(to: self)
        dropContent()
        for child in isReferenced ? block.all("return", "rewrite") : block.children {
            child.drop("clients cannot reach an internal location")
        }
        guard !isReferenced, !path.hasSuffix(".html") else { return }
        let advice = "X-Accel-Redirect has no effect; let the application send these files itself"
        if hasBackend || !block.all("root", "alias").isEmpty || isPrefix && server.hasBackends {
            line.fail(advice)
        } else if server.hasBackends {
            line.report(advice)
        }
    }
}
