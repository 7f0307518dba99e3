/// Finds the targets of a location that has no backend of its own.
struct NginxFiles {
    private let location: NginxLocation
    private let server: NginxServer
    private let search: NginxFileSearch

    private var scope: NginxScope { location.scope }

    init(_ location: NginxLocation, _ server: NginxServer) {
        self.location = location
        self.server = server
        search = NginxFileSearch(location.scope, server)
    }

    /// The first target whose condition holds gets a request.
    func targets() throws(Unsupported) -> [NginxTarget] {
        guard let root = try NginxRoot(scope) else { return [try targetWithoutFiles(nil)] }
        guard search.triesPath else { return [try targetWithoutFiles(root)] }
        if namesSingleFile(root) {
            return [singleFile(root.file(for: location.path), at: location.path, from: root)]
        }
        try refuseHiddenPath(in: root)
        let files = filesTarget(in: root)
        let scripts = NginxSubdirectoryScripts(
            location: location, server: server, root: root, search: search, files: files)
        let targets = try scripts.targets() + targets(files, root)
        return NginxIndirectFiles(location: location, server: server, search: search).admitting(targets)
    }

    private func targets(_ files: NginxTarget, _ root: NginxRoot) throws(Unsupported) -> [NginxTarget] {
        if search.extensions.contains("php"), try scriptedSite(in: root, files, front: nil) == nil { throw .noScript }
        switch search.fallback {
        case .notFound:
            if let site = try scriptedSite(in: root, files, front: nil) { return try site.targets() }
            return try indexTargets(files, root) + [files]
        case .file(let name):
            return try targets(files, root, fallback: root.directory + name, owner: location)
        case .page(let path):
            let page = try server.page(at: path)
            return try targets(files, root, fallback: page.file, owner: page.owner)
        case .script(let call):
            guard let site = try scriptedSite(in: root, files, front: call) else { throw .noScript }
            return try site.targets()
        case .backend(let handler):
            var target = try backendTarget(handler)
            target.action.base = files.action.base
            target.action.settings = files.action.settings + target.action.settings
            target.action.settings["files", "ignoreHtaccess"] = true
            return target.separatingHeaders(ofFilesIn: location)
        }
    }

    /// The target for a path that `rewrite` has changed.
    ///
    /// - Parameter exactPath: The client's path, if there can be only one.
    func target(after change: PathChange, exactPath: String?) throws(Unsupported) -> NginxTarget {
        guard let root = try NginxRoot(scope) else { throw .rewrite }
        let file = root.file(for: change.replacement)
        if let prefix = change.prefix {
            guard case .notFound = search.fallback else { throw NginxFileSearch.unsupported }
            return filesTarget(in: NginxRoot(line: root.line, directory: file.withoutFinalSlash, base: prefix))
        }
        guard let exactPath, file.baseName.contains(".") else { throw .oneFileForManyPaths }
        return singleFile(file, at: exactPath, from: root)
    }

    private func targetWithoutFiles(_ root: NginxRoot?) throws(Unsupported) -> NginxTarget {
        switch search.fallback {
        case .backend(let handler):
            return try backendTarget(handler)
        case .script(let call):
            return try NginxTarget(running: call, in: server)
        case .file(let name):
            guard let root else { break }
            guard location.isExact else { throw .oneFileForManyPaths }
            return singleFile(root.directory + name, at: location.path, from: root)
        case .page:
            throw root == nil
                ? Unsupported("its directory depends on how nginx was built; add `root`") : .oneFileForManyPaths
        case .notFound:
            break
        }
        if root == nil, scope.block.name == "location", scope.block.all("rewrite").isEmpty {
            scope.block.report("it has no `root`, so it responds with 404")
        }
        return NginxTarget(["respond": ["status": 404]], handler: scope)
    }

    private func backendTarget(_ handler: NginxScope) throws(Unsupported) -> NginxTarget {
        let named = NginxLocation(scope: handler)
        guard let fastCGI = try NginxFastCGI(named, server) else { return NginxTarget(proxying: named, in: server) }
        return try NginxScripts(fastCGI: fastCGI, server: server).target()
    }

    private func namesSingleFile(_ root: NginxRoot) -> Bool {
        guard root.base != nil, location.expression == nil else { return false }
        if location.isExact { return !root.line.value.hasSuffix("/") || root.base != location.path }
        if root.line.value.hasSuffix("/") { return false }
        // Directories are often named after a domain or a version, so a dot alone tells nothing.
        let suffix = String(root.directory.baseName.split(separator: ".").last ?? "")
        let isKnownFile =
            root.directory.hasSuffix("." + suffix) && suffix.isOne(of: "html txt json xml ico png svg pdf")
        let isInPath = location.path.hasSuffix("." + suffix) && suffix.first?.isLetter == true && suffix != "well-known"
        return isKnownFile || isInPath || suffix == "apple-app-site-association"
    }

    /// An exact route serves its index.
    private func singleFile(_ file: String, at path: String, from root: NginxRoot) -> NginxTarget {
        let parent = NginxRoot(line: root.line, directory: String(file.dropLast(file.baseName.count + 1)), base: path)
        let files = NginxFileOptions(scope: scope, server: server).members(for: parent)
        var target = NginxTarget(["files": .object(files + ["index": .text(file.baseName)])], handler: scope)
        target.action.base = path
        return target.when(.path(path, isExact: true))
    }

    private func refuseHiddenPath(in root: NginxRoot) throws(Unsupported) {
        let names = location.path.dropFirst(root.base?.count ?? 0).split(separator: "/")
        if names.contains(where: { $0.hasPrefix(".") && $0 != ".well-known" }) {
            throw Unsupported("names that start with a dot are never served; make that directory the route's root")
        }
    }

    private func filesTarget(in root: NginxRoot) -> NginxTarget {
        let options = NginxFileOptions(scope: scope, server: server)
        var files = options.members(for: root)
        if location.matchesDirectories {
            options.accountForListings()
            reportIndexScriptsOfExpression()
            let pages = search.indexes.filter { !$0.hasSuffix(".php") }.distinct
            files["index"] = pages == ["index.html"] ? nil : .list(pages.map(Setting.text))
        }
        files["extensions"] = .texts(search.extensions.distinct)
        var target = NginxTarget(["files": .object(files)], handler: scope)
        target.action.base = root.base
        return target
    }

    private func reportIndexScriptsOfExpression() {
        guard location.expression?.contains("well-known") == false, server.hasBackends,
            search.indexes.contains(where: { $0.hasSuffix(".php") })
        else { return }
        scope.block.report("its directories do not run their index script; give those that have one a route")
    }

    private func scriptedSite(in root: NginxRoot, _ files: NginxTarget, front: NginxScriptCall?) throws(Unsupported)
        -> NginxScriptedSite?
    {
        try NginxScriptedSite(location, server, root: root, search: search, files: files, front: front)
    }

    private func targets(_ files: NginxTarget, _ root: NginxRoot, fallback file: String, owner: NginxLocation)
        throws(Unsupported) -> [NginxTarget]
    {
        guard !file.hasSuffix(".php"), !owner.isInternal else { throw NginxFileSearch.unsupported }
        // The root of a route below the `alias` is a subdirectory, which lacks the fallback.
        guard let name = root.name(of: file), location.path.count <= root.base?.count ?? .max else {
            guard location.path.count > 1 || location.expression != nil else { throw NginxFileSearch.unsupported }
            search.source.report("its fallback lies outside the location's directory, so missing files get 404")
            return [files]
        }
        search.source.report(
            "only pages get the fallback; missing scripts, images, data and names that start with a dot get 404")
        if search.indexes.isEmpty {
            search.source.report("the path of a directory gets the fallback after a redirect that adds the final slash")
        }
        var target = files
        target.action.settings["files", "fallback"] = .text(name)
        target.headers = owner.scope
        let targets = restrictedPages(target, of: owner) + target.separatingHeaders(ofFilesIn: location)
        guard let site = try scriptedSite(in: root, files, front: nil) else { return targets }
        search.source.report("subdirectories do not run their index script; give those that have one a route")
        return [try site.directoryTarget()] + targets
    }

    /// The gateway redirects to a fallback with stricter rules, which loses deep links, so likely pages get those rules.
    private func restrictedPages(_ target: NginxTarget, of owner: NginxLocation) -> [NginxTarget] {
        guard case .page(let path) = search.fallback, hasOtherRules(owner) else { return [] }
        let rules = "the rules of line \(owner.scope.block.line.number)"
        guard location.expression == nil else {
            search.source.report("missing pages are redirected to the fallback, unless this route gets \(rules) too")
            return []
        }
        search.source.report(
            "all paths without a dot get \(rules), so give public ones a route; "
                + "other missing pages are redirected to the fallback")
        return [target.handled(by: owner, at: path).when(.pathMatching("^[^.]*$"))]
    }

    private func hasOtherRules(_ owner: NginxLocation) -> Bool {
        ["deny", "auth_basic", "limit_req", "limit_conn"].contains { name in
            guard let line = owner.scope.last(name) else { return false }
            return line.value != "off" && line !== scope.last(name)
        }
    }

    /// nginx serves an index by an internal redirect, which may lead to another location.
    private func indexTargets(_ files: NginxTarget, _ root: NginxRoot) throws(Unsupported) -> [NginxTarget] {
        guard let directory = location.directory, let index = search.indexes.first else { return [] }
        let owner = server.location(for: directory + index)
        if owner.scope.block === scope.block || scope.block.name == "if" { return [] }
        guard (try? server.page(at: directory + index))?.file == root.file(for: directory + index) else {
            guard directory == "/", !owner.refusesEveryone(in: server) else { return [] }
            throw Unsupported(
                "its index is served by line \(owner.scope.block.line.number); write an exact route for /")
        }
        var target = hasOtherRules(owner) ? files.handled(by: owner, at: directory + index) : files
        target.headers = owner.scope
        let takesAll = server.location(for: "\(directory)other/\(index)").scope.block === owner.scope.block
        return [target.when(takesAll ? .pathMatching("/$") : .path(directory, isExact: true))]
    }
}

extension Unsupported {
    static let noScript = Unsupported("no location with `fastcgi_pass` takes its script; see docs/traffic/php.md")
    fileprivate static let oneFileForManyPaths = Unsupported(
        "only an exact path can get a fixed file; use `respond` with `${file:…}`, or `files.fallback`")
}
