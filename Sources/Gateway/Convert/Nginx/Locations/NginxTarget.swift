/// The content handler for some of a location's requests: files, a backend, or both.
struct NginxTarget {
    var condition: Condition = .always
    var action: Action = Action()
    /// The block with the backend, whose rules apply too. It is the location itself unless that passes requests on.
    let handler: NginxScope
    /// The path with which requests reach the handler, unless it is the client's.
    var handlerPath: String?
    /// The block whose response headers apply.
    var headers: NginxScope
    var isOnlyForPages: Bool = false

    init(_ settings: Members, handler: NginxScope) {
        action.settings = settings
        self.handler = handler
        headers = handler
    }

    init(proxying location: NginxLocation, in server: NginxServer) {
        self.init([:], handler: location.scope)
        NginxTypes(scope: location.scope).reportCharsetOfBackends()
        let lines = location.scope.block.all("proxy_pass", "grpc_pass").suffix(1)
        if lines.converted({ try NginxProxy(location: location).add($0, to: &action, in: server) }).isEmpty {
            // Only a route with a backend can keep its headers and timeouts. This name never resolves (RFC 6761).
            action.settings["upstream"] = "unconverted.invalid:80"
        }
    }

    init(running call: NginxScriptCall, in server: NginxServer) throws(Unsupported) {
        guard let fastCGI = try NginxFastCGI(server.location(for: call.samplePath), server) else { throw .noScript }
        self.init(try fastCGI.settings(running: call), handler: fastCGI.location.scope)
        handlerPath = call.samplePath
    }

    /// The same files under the rules of the location to which nginx redirects for a page.
    func handled(by owner: NginxLocation, at path: String) -> NginxTarget {
        var target = NginxTarget([:], handler: owner.scope)
        target.action = action
        target.handlerPath = path
        target.isOnlyForPages = true
        return target
    }

    func when(_ condition: Condition) -> NginxTarget {
        var target = self
        target.condition = condition
        return target
    }

    /// nginx gives files the headers of their location, and the fallback those of its own. A route has one set for both,
    /// so they are told apart by whether the path has an extension.
    func separatingHeaders(ofFilesIn location: NginxLocation) -> [NginxTarget] {
        func lines(_ scope: NginxScope) -> [[String]] {
            (scope.all(["add_header"]) + scope.all(["expires"])).map { $0.used().arguments }
        }
        if lines(headers) == lines(location.scope) { return [self] }
        var files = self
        files.headers = location.scope
        let paths = location.expression == nil ? "paths with an extension" : "all its paths"
        location.scope.block.report(
            "\(paths) get its response headers, even if line \(headers.block.line.number) serves them")
        return location.expression == nil ? [files.when(.pathMatching(#"/[^/]*\.[^/]*$"#)), self] : [files]
    }
}
