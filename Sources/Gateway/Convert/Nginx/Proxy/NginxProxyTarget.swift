/// The URL of a `proxy_pass` or `grpc_pass`.
struct NginxProxyTarget {
    let hasTLS: Bool
    /// The name of an upstream, a host with an optional port, or a Unix socket.
    let authority: String
    let uri: String
    /// nginx treats such a URL differently, even if its variables are constant.
    let hasVariables: Bool
    private let line: Directive

    init(_ line: Directive, in scope: NginxScope) throws(Unsupported) {
        self.line = line
        hasVariables = line.value.contains("$")
        let pieces = scope.expandingConstants(line.value).split(separator: "://", maxSplits: 1).map(String.init)
        let scheme = pieces.count == 2 ? pieces[0].lowercased() : "grpc"
        let rest = pieces.last ?? ""
        hasTLS = scheme.hasSuffix("s")
        if let socket = rest.removing(prefix: "unix:") {
            authority = "unix:" + socket.prefix { $0 != ":" }
            uri = String(rest.dropFirst(authority.count + 1))
        } else {
            authority = String(rest.prefix { $0 != "/" && $0 != "$" })
            uri = String(rest.dropFirst(authority.count))
        }
        let startsPath = uri.isEmpty || ["/", "$request_uri", "$uri", "$1"].contains(where: uri.hasPrefix)
        guard scheme.isOne(of: "http https grpc grpcs"), !authority.isEmpty, startsPath else {
            throw NginxUpstreams.variableBackend
        }
    }

    var defaultPort: String { hasTLS ? "443" : "80" }

    /// The value of `$proxy_host`.
    var host: String {
        authority.hasPrefix("unix:") ? "localhost" : authority.removing(suffix: ":" + defaultPort) ?? authority
    }

    func pathChange(in location: NginxLocation) throws(Unsupported) -> PathChange? {
        if uri.isEmpty { return nil }
        if passesNormalizedPath(in: location) {
            line.report("backends get `//` and `%2F` as the client sent them, whereas nginx makes both a `/` here")
        }
        if hasVariables { return try wholePathChange(in: location.scope) }
        if uri == location.path { return nil }
        guard !location.path.isEmpty, !uri.contains("?") else { throw .rewrite }
        return try PathChange(prefix: location.isPrefix ? location.path : nil, replacement: uri)
    }

    private func passesNormalizedPath(in location: NginxLocation) -> Bool {
        guard hasVariables else { return location.isPrefix }
        return NginxVariable.names(in: uri).contains { $0.isOne(of: "uri document_uri 1") }
    }

    /// With variables, the URI replaces the whole path and query, and not only the location's prefix.
    private func wholePathChange(in scope: NginxScope) throws(Unsupported) -> PathChange? {
        guard let template = scope.template(uri, captures: ["1": "{rest}"]) else { throw .placeholder }
        if !template.hasSuffix("{query}") { line.report("backends also get the query, which nginx leaves out here") }
        let path = template.removing(suffix: "{query}") ?? template
        if path == "{path}", uri.hasPrefix("$uri") { return nil }
        guard !scope.rewritesPath else {
            throw Unsupported("its URI overrides the result of `rewrite`; remove one of the two")
        }
        let start = String(path.prefix { $0 != "{" && $0 != "?" })
        switch path.dropFirst(start.count) {
        case "": return try PathChange(prefix: nil, replacement: start)
        case "{path}":
            return start.isEmpty ? nil : try PathChange(prefix: "/", replacement: start.withoutFinalSlash + "/")
        case "{rest}": return try Self.change(ofCaptureIn: scope.block, to: start)
        default: throw .rewrite
        }
    }

    private static func change(ofCaptureIn location: Directive, to start: String) throws(Unsupported) -> PathChange {
        guard location.value == "~", let source = location.arguments.last, source.hasPrefix("^"),
            let capture = try PathChange.capture(in: source, isDecoded: true), capture.group == 1,
            !start.isEmpty || !capture.prefix.hasSuffix("/")
        else { throw .rewrite }
        return try PathChange(prefix: capture.prefix, replacement: start)
    }
}

extension NginxScope {
    /// Whether a `rewrite` may change the path before this block's backend gets it.
    var rewritesPath: Bool {
        blocks.flatMap { $0.all("rewrite") }.contains { $0.arguments.last?.isOne(of: "permanent redirect") == false }
    }
}
