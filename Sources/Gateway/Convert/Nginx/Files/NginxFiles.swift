import Posix

/// The settings of a location that serves files or runs PHP.
struct NginxFiles {
    private(set) var settings = Members()
    /// The prefix that an `alias` stands for.
    private(set) var base: String?
    /// The location that runs the scripts, or that gets the requests without a file.
    private(set) var handler: NginxScope?
    private(set) var isSingleFile = false
    private let location: NginxLocation
    private let server: NginxServer

    private var scope: NginxScope { location.scope }
    private var runsScripts: Bool { !scope.block.all("fastcgi_pass").isEmpty }

    /// Returns nil if the location has no root.
    init?(_ location: NginxLocation, _ server: NginxServer) throws(Unsupported) {
        (self.location, self.server) = (location, server)
        guard let line = scope.last("root", "alias")?.used() else {
            if scope.block.name == "location", scope.block.all("return", "rewrite", "deny").isEmpty {
                scope.block.used().report("it has no `root`, so it responds with 404")
            }
            guard runsScripts else { return nil }
            throw Unsupported(
                "the gateway needs its own copy of the site to find scripts; add `root`, see docs/traffic/php.md")
        }
        let root = resolve(line.value, relativeTo: "/usr/share/nginx/").withoutFinalSlash
        guard !root.contains("$") else {
            throw Unsupported("the directory depends on a variable; write a route for each")
        }
        let indexes = scope.all(["index"]).flatMap { $0.used().arguments }
        let pages = indexes.filter { !$0.hasSuffix(".php") && !$0.contains("/") }
        settings["files"] = ["root": .text(root), "index": pages == ["index.html"] ? nil : .texts(pages)]
        if line.name == "alias" {
            guard scope.block.all("alias").last === line, !location.path.isEmpty else {
                throw Unsupported("only the `alias` of a path is converted")
            }
            base = location.path
            if !line.value.hasSuffix("/"), root.baseName.contains("."),
                !location.isPrefix || location.path.baseName.contains(".")
            {
                settings["files"] = [
                    "root": .text(String(root.dropLast(root.baseName.count + 1))), "index": .text(root.baseName),
                ]
                isSingleFile = true
            }
        }
        server.draft.setup.allowFiles(below: root)
        let front = scope.block.all("try_files").converted { [try tryFiles($0.arguments)] }.last?[0]
        if handler == nil { try addScripts(front: front, hasIndex: indexes.contains("index.php")) }
    }

    /// Returns the script that gets the requests without a file, if there is one.
    private mutating func tryFiles(_ words: [String]) throws(Unsupported) -> String? {
        let unsupported = Unsupported("only the usual forms are converted; see `files` in docs/traffic/files.md")
        let extensions = words.compactMap { $0.removing(prefix: "$uri.") }
        let others = words.filter {
            !$0.hasPrefix("$uri.") && !$0.isOne(of: "$uri $uri/ $uri/index.html $fastcgi_script_name =404")
        }
        // The gateway always tries the path itself, and a fallback last.
        guard words.contains("$uri") || runsScripts, others.count <= 1, !extensions.contains("php"),
            others.isEmpty || others.last == words.last(where: { $0 != "=404" })
        else { throw unsupported }
        settings["files", "extensions"] = .texts(extensions)
        guard let last = others.first else { return nil }
        if let named = server.scope.block.all("location", withValue: last).first, last.hasPrefix("@") {
            guard !runsScripts, !named.all("proxy_pass").isEmpty, named.all("return", "rewrite", "if").isEmpty else {
                throw unsupported
            }
            handler = server.scope.entering(named.used())
            return nil
        }
        let file = String(last.prefix { $0 != "?" && $0 != "$" })
        if file.hasPrefix("/"), file.hasSuffix(".php") { return file }
        guard file == last, let name = file.removing(prefix: base?.withoutFinalSlash ?? ""), name.hasPrefix("/") else {
            throw unsupported
        }
        let owner = server.location(for: file) ?? scope
        guard owner.last("root", "alias")?.value == scope.last("root", "alias")?.value,
            owner.block.all("proxy_pass", "return").isEmpty
        else { throw unsupported }
        settings["files", "fallback"] = .text(name)
        return nil
    }

    /// A route with a FastCGI upstream runs every script below it, so it gets one only if nginx would run them too.
    private mutating func addScripts(front: String?, hasIndex: Bool) throws(Unsupported) {
        let directory = location.path.withoutFinalSlash
        let isDirectory = location.isPrefix && !directory.baseName.contains(".")
        let script = front ?? (hasIndex && isDirectory ? "\(directory)/index.php" : nil)
        guard let runner = runsScripts ? scope : script.flatMap(server.location),
            let line = runner.block.all("fastcgi_pass").last,
            runner.last("root", "alias")?.value == scope.last("root", "alias")?.value
        else {
            if front != nil { throw Unsupported("no location with `fastcgi_pass` and the same root takes its script") }
            return
        }
        let runsOthers =
            runsScripts || isDirectory && server.location(for: "\(directory)/other.php")?.block === runner.block
        // Without a script in `try_files`, paths that name no file must get 404, as they do if `script` does not exist.
        let fallback = (runsOthers ? front : script) ?? "/no-such-script.php"
        let variant: Members = [
            "protocol": "fastcgi", "script": fallback == "/index.php" ? nil : .text(fallback),
            "onlyScript": runsOthers ? nil : true,
        ]
        var parameters = runner.all(["fastcgi_param"]).converted(parameter).reduce(variant, +)
        // nginx sends no file from this location, but a route with `files` sends those that are not scripts.
        if runsScripts, parameters["onlyScript"] != nil {
            (parameters["root"], settings["files"]) = (settings["files", "root"], nil)
        } else if runsScripts, !location.matchesOnlyScripts {
            throw Unsupported(
                "the gateway runs only .php files, and would send others as they are; see docs/traffic/php.md")
        }
        guard
            let upstream = [line].converted({ try server.upstreams.upstream(for: $0.value, parameters, from: $0) })
                .first
        else { return }
        settings += ["upstream": .text(upstream)] + NginxProxy.backendSettings(in: runner, prefix: "fastcgi")
        handler = runner
    }

    private func parameter(_ line: Directive) throws(Unsupported) -> Members? {
        let value = (line.arguments.dropFirst().first ?? "").replacing("$realpath_root", with: "$document_root")
        if line.value == "SCRIPT_FILENAME" {
            let root = value.removing(suffix: "$fastcgi_script_name")?.withoutFinalSlash
            if value == "$request_filename" || root == "$document_root"
                || root == scope.last("root")?.value.withoutFinalSlash
            {
                return [:]
            }
            if let script = value.removing(prefix: "$document_root"), !script.contains("$") {
                return ["script": .text(script), "onlyScript": true]
            }
            throw Unsupported("set `root` and `script` of the upstream; see docs/traffic/php.md")
        }
        let standard =
            "SERVER_ REMOTE_ REQUEST_ DOCUMENT_ CONTENT_ SCRIPT_ PATH_ QUERY_STRING GATEWAY_ REDIRECT_STATUS HTTP_PROXY HTTP_HOST"
        if standard.words.contains(where: line.value.hasPrefix) || line.value == "HTTPS" && value.contains("$") {
            line.drop("the gateway sets the standard variables of FastCGI itself")
            return nil
        }
        if line.value.hasPrefix("HTTP_"), value.contains("$") {
            throw Unsupported("a client could supply this value; set the header in `requestHeaders`")
        }
        if value.contains("$") {
            line.report("only fixed values are converted; see `parameters` in docs/traffic/php.md")
        }
        return value.contains("$")
            ? nil : ["parameters": [line.value: server.draft.setup.hidingSecret(value, named: line.value, from: line)]]
    }
}
