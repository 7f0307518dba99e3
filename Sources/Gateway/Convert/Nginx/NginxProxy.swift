/// Translates `proxy_pass` and `grpc_pass`.
struct NginxProxy {
    let location: NginxLocation

    func add(_ line: Directive, to action: inout Action, in server: NginxServer) throws(Unsupported) {
        let scope = location.scope
        let path = location.path
        let prefix = line.name == "grpc_pass" ? "grpc" : "proxy"
        let pieces = line.value.split(separator: "://", maxSplits: 1).map(String.init)
        let (url, hasTLS) = (pieces.last ?? "", pieces.count == 2 && pieces[0].hasSuffix("s"))
        let socket = url.removing(prefix: "unix:").map { "unix:" + $0.prefix { $0 != ":" } }
        let authority = socket ?? String(url.prefix { $0 != "/" })
        let uri = String(url.dropFirst(authority.count + (socket == nil ? 0 : 1)))
        if !uri.isEmpty, uri != path {
            guard !path.isEmpty, !uri.contains(where: "$?".contains) else { throw .rewrite }
            action.pathChange = try PathChange(prefix: location.isPrefix ? path : nil, replacement: uri)
        }
        let variant: Members = [
            "tls": hasTLS ? NginxUpstreams.tls(in: scope, prefix: prefix) : nil,
            "protocol": prefix == "grpc" ? "http2" : nil,
        ]
        let upstream = try server.upstreams.upstream(
            for: authority, defaultPort: hasTLS ? "443" : "80", variant, from: line)
        action.settings += ["upstream": .text(upstream)] + Self.backendSettings(in: scope, prefix: prefix)
        if let line = scope.last("proxy_redirect")?.used() {
            if line.value == "off" { action.settings["rewrite", "locations"] = false }
            if line.arguments.count > 1 {
                line.report("the gateway translates URLs by its own rules; see docs/traffic/rewriting.md")
            }
        }
        let headers = scope.all(["\(prefix)_set_header"]).filter {
            $0.arguments.count == 2 && $0.arguments[1] != "$proxy_host"
        }
        if !headers.contains(where: { $0.value.lowercased() == "host" }) {
            action.settings["rewrite", "host"] = .text(
                socket == nil ? authority.removing(suffix: hasTLS ? ":443" : ":80") ?? authority : "localhost")
        }
        for header in headers {
            let change: HeaderChanges.Change = header.arguments[1].isEmpty ? .remove : .set
            server.draft.requestHeaderEdit(change, header.value, scope.template(header.arguments[1]), from: header)?(
                &action)
        }
    }

    /// nginx passes a backend's errors on, and buffers unless it is told not to.
    static func backendSettings(in scope: NginxScope, prefix: String) -> Members {
        let read = scope.timeout("\(prefix)_read_timeout")
        let timeouts: Members = ["connect": scope.timeout("\(prefix)_connect_timeout"), "response": read, "idle": read]
        let flags = ["request_buffering", "buffering"].map {
            prefix != "grpc" && scope.isOn("\(prefix)_\($0)", default: true)
        }
        let buffering: Setting =
            flags[0] == flags[1] ? .flag(flags[0]) : ["requests": .flag(flags[0]), "responses": .flag(flags[1])]
        return [
            "timeouts": timeouts.unlessEmpty, "retryPolicy": ["statuses": .list([])],
            "buffering": prefix == "grpc" ? nil : buffering,
        ]
    }
}
