import Posix

/// Translates `proxy_pass` and `grpc_pass`.
struct NginxProxy {
    let location: NginxLocation

    private var scope: NginxScope { location.scope }

    /// If it throws, the action still has the settings that do not depend on the backend.
    func add(_ line: Directive, to action: inout Action, in server: NginxServer) throws(Unsupported) {
        let prefix = line.name == "grpc_pass" ? "grpc" : "proxy"
        let headers = NginxRequestHeaders(scope: scope, prefix: prefix, draft: server.draft)
        let parsed = Result { () throws(Unsupported) in try NginxProxyTarget(line, in: scope) }
        action.settings += Self.backendSettings(in: scope, prefix: prefix)
        // A URL with a password is refused below, and must not be copied before that.
        let host = try? parsed.get().host
        headers.add(to: &action, proxyHost: host?.contains("@") == true ? nil : host)

        let target = try parsed.get()
        var variant = Members()
        if target.hasTLS { variant = NginxBackendTLS(scope: scope, prefix: prefix).settings(for: target.authority) }
        if prefix == "grpc" { variant["protocol"] = "http2" }
        if let change = try target.pathChange(in: location) { action.pathChange = change }
        let upstream = try server.upstreams.upstream(
            for: target.authority, defaultPort: target.defaultPort, variant, from: line)
        action.settings = ["upstream": .text(upstream)] + action.settings
        let isGroup = server.upstreams.block(named: target.authority) != nil
        if target.hasVariables, !isGroup { reportResolver() }
        guard prefix == "proxy" else { return }
        NginxReverseRewrite(location: location, target: target).add(to: &action)
        if !isGroup, missesRedirects(to: target, in: action) {
            line.report("if the backend ignores Host and redirects to its own name, clients get that URL unchanged")
        }
        action.settings["cache"] = NginxCache(scope: scope).setting()
    }

    /// - Parameter prefix: The start of the directives' names, such as `proxy` or `fastcgi`.
    static func backendSettings(in scope: NginxScope, prefix: String) -> Members {
        NginxBackendSettings(scope: scope, prefix: prefix).members()
    }

    /// The gateway recognises a backend's URLs only by its address and by the `Host` that it got.
    private func missesRedirects(to target: NginxProxyTarget, in action: Action) -> Bool {
        let hasName = !target.authority.hasPrefix("unix:") && IPAddress(Endpoint(target.authority).host) == nil
        return hasName && action.settings["rewrite", "locations"] != false
            && action.settings["rewrite", "host"] != .text(target.host)
    }

    /// The resolvers of Docker and systemd are also the ones in /etc/resolv.conf.
    private func reportResolver() {
        guard let line = scope.last("resolver"), !line.value.isOne(of: "127.0.0.11 127.0.0.53") else { return }
        line.report("backends are looked up by the servers in /etc/resolv.conf, unless the node file has `nameServers`")
    }
}
