/// Translates a `rewrite` after which nginx chooses a location for the new path. That must be the same for all requests.
struct NginxInternalRedirect {
    let rewrite: NginxRewrite
    /// The client's path, if there can be only one.
    let exactPath: String?
    let server: NginxServer

    /// Each is compared with all the lines before it.
    private static let maxLaterLines = 100

    /// - Parameter later: The lines of the block that still run with the new path.
    func rules(passing later: ArraySlice<Directive>) throws(Unsupported) -> [Rule] {
        if server.location(for: NginxScriptCall.path(of: rewrite.replacement)).isProxy == false,
            let call = try NginxScriptCall(rewrite.target(), keepsQuery: rewrite.keepsQuery, from: rewrite.line)
        {
            let target = try NginxTarget(running: call, in: server)
            return try rules(at: PathLiteral(call.samplePath, isExact: true), passing: later) { content in
                content.rules { [target] }
            }
        }
        let change = try rewrite.pathChange()
        let path = PathLiteral(change.replacement.isEmpty ? "/" : change.replacement, isExact: change.prefix == nil)
        return try rules(at: path, passing: later) { content in
            content.rules(after: change, exactPath: exactPath, isBreak: false)
        }
    }

    private func rules(at path: PathLiteral, passing later: ArraySlice<Directive>, serve: (NginxContent) -> [Rule])
        throws(Unsupported) -> [Rule]
    {
        for line in later {
            guard later.count <= Self.maxLaterLines, line.name == "rewrite",
                server.holds(.not(try NginxRewrite(line).matched), for: path)
            else { throw Unsupported("later lines see the changed path; add `last` if they are not meant to") }
        }
        guard let location = server.onlyLocation(for: path) else {
            throw Unsupported("the new paths lead to several locations; write a route with `rewrite` for each")
        }
        // The lines of the server do not run again.
        if location.scope.block.name == "server" { return serve(NginxContent(location: location, server: server)) }
        guard location.scope.block.all("rewrite").count <= Self.maxLaterLines else {
            throw Unsupported("the new path meets too many other rewrites; write its route by hand")
        }
        return NginxRewrites(location: location, server: server, changedPath: path).rules { branch in
            serve(NginxContent(location: location, server: server, branch: branch))
        }
    }
}
