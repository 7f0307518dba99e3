/// A `rewrite` that sends all but some scripts to the front controller, as Nextcloud's `^/(?!index|remote)` does.
struct NginxScriptAllowlist {
    let line: Directive
    /// An expression for the start of the paths that are left alone.
    let allowedStart: String

    /// Returns nil unless the block runs scripts, and starts with such a line.
    init?(in block: Directive) {
        guard block.value.hasPrefix("~"), !block.all("fastcgi_pass").isEmpty,
            let line = block.all("rewrite", "return", "if").first,
            line.name == "rewrite", line.arguments.count == 2 || line.arguments.dropFirst(2) == ["last"],
            let names = line.value.removing(prefix: "^/(?!")?.removing(suffix: ")")
        else { return nil }
        self.line = line
        allowedStart = "^/(\(names))"
    }

    func targetOfOthers(in server: NginxServer) throws(Unsupported) -> NginxTarget {
        guard let call = try NginxScriptCall(line.arguments[1], keepsQuery: true, from: line) else { throw .rewrite }
        line.report("subdirectories do not run their index script; request it by its name")
        return try NginxTarget(running: call, in: server)
    }
}
