/// The files that a location tries for a request, and what it does if there is none.
struct NginxFileSearch {
    enum Fallback {
        case notFound
        /// A file below the location's own directory.
        case file(String)
        /// An internal redirect to a fixed path.
        case page(String)
        case script(NginxScriptCall)
        /// A named location or an `if` that has a backend.
        case backend(NginxScope)
    }

    private(set) var triesPath: Bool = true
    private(set) var extensions: [String] = []
    private(set) var indexes: [String] = []
    /// Whether the indexes come from `index`, for which nginx chooses a location again.
    private(set) var redirectsToIndex: Bool = false
    private(set) var fallback: Fallback = .notFound
    /// The line that names the fallback.
    private(set) var source: Directive
    private let scope: NginxScope
    private let server: NginxServer

    static let unsupported = Unsupported(
        "`files` tries the path, its extensions, an index and one fallback; see docs/traffic/files.md")
    static let maintenanceNote =
        "no file switches the gateway to maintenance; for that, apply a route with `respond`, see docs/traffic/routes.md"

    init(_ scope: NginxScope, _ server: NginxServer) {
        self.scope = scope
        self.server = server
        source = scope.block
        if scope.block.all("try_files").converted({ try read(tryFiles: $0) }).isEmpty { addIndexes() }
        // An `if` runs before `try_files`, and the server's before the location's, so their fallbacks win.
        let owner = scope.blocks.last { $0.name != "if" } ?? scope.block
        let tests = (owner.all("if") + server.scope.block.all("if")).filter(NginxCondition.testsForMissingFile)
        _ = tests.converted { try read(test: $0) }
        if case .notFound = fallback, scope.block.all("fastcgi_pass").isEmpty {
            let pages = NginxErrorPage.all(in: scope).filter(\.isFallback).map(\.line)
            _ = pages.prefix(1).converted { try read(errorPage: $0) }
        }
    }

    /// The value of `files.index` on a route that runs PHP. Unless it is listed, the gateway tries index.php first.
    var indexesWithScripts: Setting? {
        let names = (indexes + ["index.php"]).distinct
        return names == ["index.php", "index.html"] ? nil : .texts(names)
    }

    private mutating func addIndexes() {
        redirectsToIndex = true
        let lines = scope.all(["index"])
        if lines.isEmpty { indexes.append("index.html") }
        for line in lines {
            let names = line.used().arguments.filter { !$0.contains("/") && !$0.contains("$") }
            if names.count < line.arguments.count {
                line.report("only plain names are tried; a directory without them is treated as a missing file")
            }
            indexes += names
        }
    }

    private mutating func read(tryFiles line: Directive) throws(Unsupported) {
        guard let last = line.arguments.last else { throw .arguments }
        source = line
        triesPath = false
        let words = line.arguments.dropLast().map { $0.replacing("${uri}", with: "$uri") }
        for word in words {
            try add(candidate: word.hasPrefix("/$uri") ? String(word.dropFirst()) : word)
        }
        guard triesPath || extensions.isEmpty && indexes.isEmpty else { throw Self.unsupported }
        if words.contains("$uri/index.html"), !words.contains("$uri/") {
            line.report("a directory's page is served after a redirect that adds the final slash")
        }
        guard case .file = fallback else { return fallback = try redirect(to: last) }
        // A fixed file is taken to exist, which only fits if nothing useful follows it.
        guard case .notFound = try redirect(to: last) else { throw Self.unsupported }
    }

    private mutating func add(candidate word: String) throws(Unsupported) {
        guard case .notFound = fallback else { throw Self.unsupported }
        if word.isOne(of: "$uri $fastcgi_script_name") {
            triesPath = true
        } else if word == "$uri/" {
            addIndexes()
        } else if word.contains("?") || word.isOne(of: "= /dev/null /nonexistent") {
            // No file has such a name.
            return
        } else if word.dropFirst().contains("$" as Character) {
            throw Self.unsupported
        } else if let name = word.removing(prefix: "$uri/"), !name.hasSuffix(".php") {
            indexes.append(name)
        } else if let suffix = word.removing(prefix: "$uri."), suffix != "php" {
            if !triesPath || !indexes.isEmpty {
                source.report("if several exist, the exact name wins, then an added extension, and then a directory")
            }
            extensions.append(suffix)
        } else if word.contains("maintenance"), !triesPath, source.arguments.count > 2 {
            source.report(Self.maintenanceNote)
        } else if word.hasPrefix("/") {
            fallback = .file(word)
        } else {
            throw Self.unsupported
        }
    }

    private mutating func read(test: Directive) throws(Unsupported) {
        source = test
        fallback = try handling(by: scope.entering(test))
        if NginxCondition.words(of: test).first == "!-f" { indexes = [] }
    }

    private mutating func read(errorPage line: Directive) throws(Unsupported) {
        source = line
        fallback = try redirect(to: line.arguments.last ?? "")
    }

    private mutating func redirect(to target: String, keepsQuery: Bool = false) throws(Unsupported) -> Fallback {
        if target.isOne(of: "=404 404") { return .notFound }
        if target == "=403" || target == "$uri/" {
            if target == "$uri/" { addIndexes() }
            source.report("missing files get 404")
            return .notFound
        }
        if target.hasPrefix("@") {
            guard let named = server.namedLocation(target) else { throw .arguments }
            return try handling(by: named)
        }
        let path = NginxScriptCall.path(of: target)
        if path == "$uri.php" {
            extensions.append("php")
            return .notFound
        }
        if let call = try NginxScriptCall(target, keepsQuery: keepsQuery, from: source) { return .script(call) }
        guard path.hasPrefix("/"), !path.contains("$") else { throw Self.unsupported }
        return .page(path.hasSuffix("/") ? path + (indexes.first ?? "index.html") : path)
    }

    /// Reads the block that gets the requests without a file.
    private mutating func handling(by handler: NginxScope) throws(Unsupported) -> Fallback {
        let block = handler.block.used()
        if !block.all("proxy_pass", "fastcgi_pass").isEmpty { return .backend(handler) }
        for line in block.all("break") { line.used() }
        let lines = block.all("rewrite", "return", "if", "try_files", "root")
        guard let line = lines.first, lines.count == 1 else { throw Self.unsupported }
        if line.name == "return", line.arguments == ["404"] {
            line.used()
            return .notFound
        }
        guard line.name == "rewrite" else { throw Self.unsupported }
        let rewrite = try NginxRewrite(line)
        let location = try scope.block.name == "location" ? NginxLocation(parsing: scope) : NginxLocation(scope: scope)
        guard rewrite.flag == .last || rewrite.flag == .proceed || rewrite.replacement.hasSuffix(".html"),
            !rewrite.redirects, !rewrite.replacement.hasPrefix("@"), try rewrite.matchesEverything(below: location.path)
        else { throw Self.unsupported }
        line.used()
        return try redirect(to: rewrite.target(), keepsQuery: rewrite.keepsQuery)
    }
}
