/// The settings that a location has whatever serves it: limits, compression and response headers.
enum NginxRouteSettings {
    /// `handler` is the location to which `scope` passes requests on, or else `scope` itself.
    static func add(of scope: NginxScope, handler: NginxScope, to action: inout Action, in server: NginxServer) {
        let limit = scope.last("client_max_body_size")?.used().value ?? "1m"
        action.settings += [
            "limits": ["bodyBytes": limit == "0" ? .largestBody : .text(limit)],
            "compression": scope.isOn("gzip") ? true : nil,
        ]
        action.responseHeaders = (scope.block.all("add_header", "expires").isEmpty ? handler : scope).responseHeaders
    }
}
