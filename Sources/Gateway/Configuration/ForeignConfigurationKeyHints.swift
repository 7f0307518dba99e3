/// Maps configuration keys of other gateways, such as nginx's `proxy_pass`, to hints that name the gwnode equivalent.
enum ForeignConfigurationKeyHints {
    /// Returns the hint for another gateway's key, or nil if the key is not one or looks like a misspelling of a key in
    /// `known`.
    static func hint(for key: String, among known: [String]) -> String? {
        guard let found = table[key.lowercased().filter { $0 != "_" && $0 != "-" }],
            SpellingCorrector.closest(to: key, among: known) == nil
        else { return nil }
        return found
    }

    /// The hints, indexed by the other gateway's key in lowercase without `_` and `-`.
    private static let table: [String: String] = {
        let hints: [(keys: [String], hint: String)] = [
            (["files", "root", "static"], "gwnode serves no files; route to an upstream that does"),
            (["server", "servers", "frontend", "frontends", "entrypoints", "bind"], "configure ports in listeners"),
            (["location", "locations", "rules", "routers", "handle", "virtualhosts"], "configure paths in routes"),
            (["servername", "hostname", "hosts", "domains"], "set host on a route"),
            (["prefix", "uri", "pathprefix", "match"], "set the path prefix in a route's path"),
            (
                ["proxypass", "reverseproxy", "service", "cluster", "target", "backend", "usebackend"],
                "set upstream on the route, and list the servers in the upstream's backends"
            ),
            (["services", "clusters"], "configure groups of servers in upstreams"),
            (["targets", "loadassignment", "endpoints"], "list an upstream's servers in backends"),
            (
                ["loadbalancer", "balance", "lbpolicy", "strategy", "policy"],
                "configure load balancing in an upstream's algorithm"
            ),
            (["ip", "url"], "set a backend's address, such as 192.0.2.10:8080"),
            (
                ["healthcheck", "healthchecks", "check", "httpchk"],
                "configure checks in an upstream's health, such as { type: \"http\", path: \"/health\" }"
            ),
            (
                ["ssl", "https", "sslcertificate", "certificate"],
                "configure HTTPS and certificates in a listener's tls"
            ),
            (["listen"], "set a listener's port; set a node's addresses in listen in its node file"),
            (
                ["maxfails", "outlierdetection", "circuitbreaker", "passive"],
                "configure outlier detection in an upstream's ejection"
            ),
            (["maxconn", "maxconnections"], "set limits on an upstream, or in the node file for a whole node"),
            (
                ["proxyreadtimeout", "readtimeout", "timeout", "connecttimeout", "proxyconnecttimeout"],
                "set timeouts on the upstream or the route"
            ),
            (["stickysession", "stickiness", "sessionaffinity", "cookie"], "set sticky on an upstream"),
            (["realip", "setrealipfrom", "forwardedheaders"], "list the proxies in clients.trustedProxies"),
            (["clientmaxbodysize", "maxbodysize"], "set clients.limits.bodyBytes"),
            (["accesslog", "errorlog", "workerprocesses", "logging"], "configure this per node, in the node file"),
            (
                ["rewrite", "stripprefix", "strippath", "rewritetarget", "urlrewrite"],
                "set rewrite on a route to change the path"
            ),
            (
                ["headers", "addheader", "proxysetheader", "requestheader", "responseheader"],
                "set requestHeaders or responseHeaders on a route"
            ),
            (["return", "fixedresponse", "directresponse"], "set redirect or respond on a route"),
            (["whitelist", "ipwhitelist", "ipallowlist", "iprestriction"], "set allow or deny on a route"),
            (["middlewares", "plugins", "filters"], "share settings between routes with policies"),
        ]
        return Dictionary(hints.flatMap { entry in entry.keys.map { ($0, entry.hint) } }) { first, _ in first }
    }()
}
