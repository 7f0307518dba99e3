/// A location that serves files, and leaves its fallback or its index to a location that runs PHP.
///
/// A route with a FastCGI upstream runs every script below it, so it is restricted to those that nginx would run.
struct NginxScriptedSite {
    private let location: NginxLocation
    private let server: NginxServer
    private let root: NginxRoot
    private let search: NginxFileSearch
    private let files: NginxTarget
    private let front: NginxScriptCall?
    private let fastCGI: NginxFastCGI
    /// The path of the script that a request for the location's own directory may run.
    private let indexScript: String?

    /// Returns nil if no request of the location leads to a script.
    init?(
        _ location: NginxLocation, _ server: NginxServer, root: NginxRoot, search: NginxFileSearch, files: NginxTarget,
        front: NginxScriptCall?
    ) throws(Unsupported) {
        let index = search.indexes.first { $0.hasSuffix(".php") }
        let name = index ?? (search.extensions.contains("php") ? "index.php" : nil)
        let indexScript = location.directory.flatMap { directory in name.map { directory + $0 } }
        guard let path = front?.samplePath ?? indexScript,
            let fastCGI = try NginxFastCGI(server.location(for: path), server)
        else { return nil }
        // An inherited `index` names no script if that would be sought in another directory.
        if front == nil, location.directory != "/",
            try NginxRoot(fastCGI.location.scope)?.file(for: path) != root.file(for: path)
        {
            return nil
        }
        self.location = location
        self.server = server
        self.root = root
        self.search = search
        self.files = files
        self.front = front
        self.fastCGI = fastCGI
        self.indexScript = indexScript
    }

    private var runsOthers: Bool {
        guard let indexScript, let directory = location.directory, fastCGI.fixedScript == nil else { return false }
        let isSameScript = fastCGI.script(for: indexScript) == root.name(of: root.file(for: indexScript))
        let runner = server.location(for: "\(directory)other/\(indexScript.baseName)")
        let getsScripts = server.location(for: "\(directory)other.php").scope.block === location.scope.block
        return isSameScript && !getsScripts && !runner.isRemainder
            && runner.scope.block === fastCGI.location.scope.block
    }

    func targets() throws(Unsupported) -> [NginxTarget] {
        if fastCGI.isRemote, front != nil { fastCGI.reportNeedForCopy(in: root.directory) }
        guard front != nil || runsOthers else { return [try directoryTarget(), files] }
        var targets = try pathInfoTargets()
        let parameters = front?.parameters ?? [:]
        if !parameters.pairs.isEmpty, indexScript != nil {
            if location.directory == "/" { targets.append(try directoryTarget()) }
            if runsOthers {
                search.source.report("the index scripts of subdirectories are told the path in this way too")
            }
        }
        let script = front.map { fastCGI.script(for: $0.script) } ?? NginxFastCGI.missingScript
        return targets + (try target(script: script, adding: parameters)).separatingHeaders(ofFilesIn: location)
    }

    /// The target for the location's own directory alone.
    func directoryTarget() throws(Unsupported) -> NginxTarget {
        let script = fastCGI.script(for: front?.script ?? indexScript ?? NginxFastCGI.missingScript)
        return try target(script: script, adding: [:]).when(.path(location.directory ?? "/", isExact: true))
    }

    /// The gateway would run `a.php` for `/a.php/x`, which nginx treats as a missing file in this location.
    private func pathInfoTargets() throws(Unsupported) -> [NginxTarget] {
        guard runsOthers || front?.script.hasPrefix(location.path) == true,
            let directory = location.directory, !location.isExact,
            let script = runsOthers ? "\(directory)other.php" : front?.script,
            server.location(for: script + "/page").scope.block === location.scope.block
        else { return [] }
        let condition = Condition.pathMatching(#"\.php/"#)
        guard let front else {
            return [NginxTarget(["respond": ["status": 404]], handler: location.scope).when(condition)]
        }
        return [try NginxTarget(running: front, in: server).when(condition)]
    }

    private func target(script: String, adding parameters: Members) throws(Unsupported) -> NginxTarget {
        var target = NginxTarget(files.action.settings, handler: fastCGI.location.scope)
        target.handlerPath = front?.samplePath ?? indexScript
        target.action.base = root.base
        if location.matchesDirectories {
            target.action.settings["files", "index"] = search.indexesWithScripts
        }
        target.action.settings["files", "ignoreHtaccess"] = true
        var parameters = parameters
        // Below an `alias`, the gateway would put the route's path before the script's name.
        if root.base != nil, !runsOthers, let front { parameters["SCRIPT_NAME"] = .text(front.script) }
        target.action.settings += try fastCGI.settings(
            script: script, runsOthers: runsOthers, filesRoot: root.directory, adding: parameters)
        return target
    }
}
