/// The subdirectories whose index script has a location of its own, such as `/admin/` for `^/admin/.*\.php$`.
///
/// nginx chooses a location again for the index, whereas the gateway stays in the route of the directory.
struct NginxSubdirectoryScripts {
    let location: NginxLocation
    let server: NginxServer
    let root: NginxRoot
    let search: NginxFileSearch
    let files: NginxTarget

    private static let maxDirectories = 100

    func targets() throws(Unsupported) -> [NginxTarget] {
        guard let top = location.directory, !location.isExact,
            let index = search.indexes.first(where: { $0.hasSuffix(".php") })
        else { return [] }
        let usual = server.location(for: "\(top)other/\(index)")
        let isUniform = usual.scope.block === server.location(for: top + index).scope.block
        if !isUniform, usual.runsScripts { reportDirectories(below: top, of: usual) }
        let directories = server.scriptDirectories.filter { $0 != top && $0.hasPrefix(top) }
        guard directories.count <= Self.maxDirectories else {
            throw Unsupported("too many of its directories have locations for scripts; write their routes by hand")
        }
        var targets: [NginxTarget] = []
        for directory in directories where server.location(for: directory).scope.block === location.scope.block {
            let runner = server.location(for: directory + index)
            guard runner.runsScripts, !isUniform || runner.scope.block !== usual.scope.block,
                !runner.refusesEveryone(in: server), let fastCGI = try NginxFastCGI(runner, server)
            else { continue }
            let target = try target(running: directory + index, with: fastCGI)
            targets.append(target.when(condition(for: directory, index: index, runner: runner)))
        }
        return targets
    }

    private func condition(for directory: String, index: String, runner: NginxLocation) -> Condition {
        // With an added extension, the path without the slash may name a file.
        let paths = search.extensions.isEmpty ? [directory.withoutFinalSlash, directory] : [directory]
        let own = Condition.any(paths.map { .path($0, isExact: true) })
        guard server.location(for: "\(directory)other/\(index)").scope.block === runner.scope.block else { return own }
        // No route can tell a directory from a page of the fallback.
        guard case .notFound = search.fallback else {
            reportDirectories(below: directory, of: runner)
            return own
        }
        // The expression excludes `/a.php/`, for which the gateway would run that script.
        return .any([own, .all([.path(directory), .pathMatching(#"^([^.]|\.+[^.p])*/$"#)])])
    }

    private func reportDirectories(below directory: String, of runner: NginxLocation) {
        runner.scope.block.report(
            "directories below \(directory) do not reach it by their index script; give those that have one a route")
    }

    private func target(running script: String, with fastCGI: NginxFastCGI) throws(Unsupported) -> NginxTarget {
        var target = NginxTarget(files.action.settings, handler: fastCGI.location.scope)
        target.handlerPath = script
        target.isOnlyForPages = true
        target.action.base = root.base
        target.action.settings["files", "index"] = search.indexesWithScripts
        target.action.settings["files", "ignoreHtaccess"] = true
        target.action.settings += try fastCGI.settings(
            script: fastCGI.fixedScript ?? NginxFastCGI.missingScript, runsOthers: fastCGI.fixedScript == nil,
            filesRoot: root.directory)
        if case .notFound = search.fallback { return target }
        fastCGI.location.scope.block.report("if \(script) does not exist, remove the routes for its directory")
        return target
    }
}
