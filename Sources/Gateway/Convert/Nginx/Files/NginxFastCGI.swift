/// A location with `fastcgi_pass`, from which upstreams are made.
struct NginxFastCGI {
    let location: NginxLocation
    /// The directory of the scripts as the backend sees it, if `SCRIPT_FILENAME` names one of its own.
    private(set) var ownDirectory: String?
    /// The script below the directory that gets all requests, if `SCRIPT_FILENAME` names one.
    private(set) var fixedScript: String?
    private let root: NginxRoot?
    private let line: Directive
    private let server: NginxServer

    /// The gateway runs the upstream's script for paths without a file, and php-fpm responds to this one with 404.
    static let missingScript = "/no-such-script.php"

    /// Returns nil if the location has no `fastcgi_pass`.
    init?(_ location: NginxLocation, _ server: NginxServer) throws(Unsupported) {
        guard let line = location.scope.block.all("fastcgi_pass").last else { return nil }
        self.location = location
        self.line = line.used()
        self.server = server
        root = try NginxRoot(location.scope)
        if let split = location.scope.last("fastcgi_split_path_info")?.used(), !split.value.contains("php") {
            split.fail("the gateway splits paths only after .php; set PATH_INFO in `parameters`")
        }
        if let filename = parameters.line("SCRIPT_FILENAME") { try read(filename: filename.used()) }
        reportDroppedHeaders()
    }

    private var parameters: NginxFastCGIParameters { NginxFastCGIParameters(scope: location.scope, root: root) }

    var directory: String? { ownDirectory ?? root?.directory }

    /// Whether the backend may have other files than this machine.
    var isRemote: Bool {
        let upstream = location.scope.blocks[0].all("upstream", withValue: line.value).first
        let addresses = upstream?.all("server").map(\.value) ?? [line.value]
        return !addresses.allSatisfy { address in
            ["unix:", "127.", "localhost:", "[::1]"].contains(where: address.hasPrefix)
        }
    }

    /// The script below `directory` that a request for the path runs.
    func script(for path: String) -> String {
        if let fixedScript { return fixedScript }
        guard ownDirectory == nil, let root else { return path }
        return root.name(of: root.file(for: path)) ?? path
    }

    /// The settings of a route without files that runs one script.
    func settings(running call: NginxScriptCall) throws(Unsupported) -> Members {
        var added = call.parameters
        let script = script(for: call.script)
        if script != call.script { added["SCRIPT_NAME"] = .text(call.script) }
        return try settings(script: script, runsOthers: false, filesRoot: nil, adding: added)
    }

    func settings(script: String, runsOthers: Bool, filesRoot: String?, adding added: Members = [:])
        throws(Unsupported) -> Members
    {
        guard let directory else { throw Unsupported("the directory of its scripts is unknown; add `root`") }
        let variant: Members = [
            "protocol": "fastcgi",
            "root": directory == filesRoot ? nil : .text(directory),
            "script": Self.setting(forScript: script),
            "onlyScript": runsOthers ? nil : true,
            "parameters": (added + parameters.members(server.draft)).unlessEmpty,
        ]
        let target = location.scope.expandingConstants(line.value)
        let upstream = try server.upstreams.upstream(for: target, variant, from: line)
        return ["upstream": .text(upstream)] + NginxProxy.backendSettings(in: location.scope, prefix: "fastcgi")
    }

    func reportNeedForCopy(in directory: String) {
        line.report(
            "unlike nginx, the gateway runs only scripts that it finds itself; each node needs the .php files in "
                + Setting.comment(directory))
    }

    private static func setting(forScript script: String) -> Setting? {
        if script == missingScript {
            return .commented(
                .text(script), "Paths without a file go to this script. It must not exist, so that they get 404.")
        }
        return script == "/index.php" ? nil : .text(script)
    }

    private func reportDroppedHeaders() {
        for (name, value) in [("underscores_in_headers", "on"), ("ignore_invalid_headers", "off")] {
            guard let line = location.scope.last(name), line.value == value else { continue }
            line.report(
                "scripts do not get headers such as api_key; clients must send api-key, which is HTTP_API_KEY too")
        }
    }

    private mutating func read(filename: Directive) throws(Unsupported) {
        let value = parameters.value(of: filename).replacing("//", with: "/")
        if value == "$request_filename" { return }
        let start = value.removing(suffix: "$fastcgi_script_name") ?? value.removing(suffix: "$uri")
        guard value.hasPrefix("/"), !(start ?? value).contains("$") else {
            throw Unsupported("its SCRIPT_FILENAME is unknown; set `root` and `script` of the upstream by hand")
        }
        if let start {
            let isRoot = start.withoutFinalSlash == root?.directory && root?.base == nil
            ownDirectory = isRoot ? nil : start.withoutFinalSlash
        } else if let name = root?.name(of: value) {
            fixedScript = name
        } else {
            fixedScript = "/" + value.baseName
            ownDirectory = value.removing(suffix: "/" + value.baseName)
        }
    }
}
