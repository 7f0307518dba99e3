/// Finds the target for the requests that reach a location with `fastcgi_pass` by their own path.
struct NginxScripts {
    let fastCGI: NginxFastCGI
    let server: NginxServer

    private var location: NginxLocation { fastCGI.location }
    private var scope: NginxScope { location.scope }
    private var checksExistence: Bool {
        !scope.block.all("try_files").isEmpty
            || scope.block.all("if").contains(where: NginxCondition.testsForMissingFile)
    }

    /// php-fpm serves these pages itself, and knows them by `SCRIPT_NAME`.
    private var isStatusPage: Bool {
        ["status", "ping"].contains(where: (location.expression ?? location.path).contains)
    }

    func target() throws(Unsupported) -> NginxTarget {
        let splitsPath = scope.last("fastcgi_split_path_info") != nil
        if location.matchesOnlyScripts, fastCGI.fixedScript == nil || checksExistence || splitsPath {
            return try targetWithFiles()
        }
        guard let script = fastCGI.fixedScript ?? (isStatusPage ? NginxFastCGI.missingScript : nil) else {
            throw Unsupported(
                "the gateway runs only .php files, and would send others as they are; see docs/traffic/php.md")
        }
        let settings = try fastCGI.settings(
            script: script, runsOthers: false, filesRoot: nil, adding: ["SCRIPT_NAME": "{path}"])
        return NginxTarget(settings, handler: scope)
    }

    private func targetWithFiles() throws(Unsupported) -> NginxTarget {
        let root = try localRoot()
        if fastCGI.isRemote, !checksExistence { fastCGI.reportNeedForCopy(in: root.directory) }
        var files = NginxFileOptions(scope: scope, server: server).members(for: root)
        files["types"] = nil
        files["precompressed"] = nil
        files["ignoreHtaccess"] = true
        let fallback = try fallbackScript()
        if fastCGI.fixedScript != nil, checksExistence, fallback == NginxFastCGI.missingScript {
            scope.block.report("requests for scripts that do not exist reach its script too, instead of getting 404")
        }
        let settings = try fastCGI.settings(
            script: fastCGI.fixedScript ?? fallback, runsOthers: fastCGI.fixedScript == nil, filesRoot: root.directory)
        var target = NginxTarget(["files": .object(files)] + settings, handler: scope)
        target.action.base = root.base
        return target
    }

    /// The directory in which the gateway is most likely to find the scripts that the backend runs.
    private func localRoot() throws(Unsupported) -> NginxRoot {
        let own = try NginxRoot(scope)
        if !checksExistence {
            let isForWholeSite = server.location(for: "/index.php").scope.block === scope.block
            if fastCGI.isRemote, isForWholeSite, let site = try NginxRoot(server.location(for: "/").scope) {
                return site
            }
            if let directory = fastCGI.ownDirectory {
                return NginxRoot(line: scope.block, directory: directory, base: nil)
            }
        }
        guard let own else {
            throw Unsupported("the gateway needs its own copy of the site to find scripts; add `root`")
        }
        return own
    }

    private func fallbackScript() throws(Unsupported) -> String {
        let search = NginxFileSearch(scope, server)
        guard search.triesPath, search.extensions.isEmpty else { throw NginxFileSearch.unsupported }
        switch search.fallback {
        case .notFound:
            return NginxFastCGI.missingScript
        case .file(let name):
            return name
        case .script(let call)
        where call.parameters.pairs.isEmpty && server.location(for: call.script).scope.block === scope.block:
            return fastCGI.script(for: call.script)
        case .script, .page, .backend:
            search.source.report("requests for .php files that do not exist get 404")
            return NginxFastCGI.missingScript
        }
    }
}
