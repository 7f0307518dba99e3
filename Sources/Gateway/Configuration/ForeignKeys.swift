/// Maps configuration keys of other gateways, such as nginx's `proxy_pass`, to hints that name the gwnode equivalent.
enum ForeignKeys {
    /// Returns the hint for another gateway's key, or nil if the key is not one or looks like a misspelling of a key in
    /// `known`.
    static func advice(for key: String, among known: [String]) -> String? {
        guard let answer = table[key.lowercased().filter { $0 != "_" && $0 != "-" }],
            Spelling.closest(to: key, among: known) == nil
        else { return nil }
        return answer
    }

    /// The hints, indexed by the other gateway's key in lowercase without `_` and `-`.
    private static let table: [String: String] = {
        let answers: [(keys: [String], answer: String)] = [
            (["files", "root", "static"], "gwnode serves no files; name an upstream that does"),
            (["server", "servers", "frontend", "frontends", "entrypoints", "bind"], "ports are in listeners"),
            (["location", "locations", "rules", "routers", "handle", "virtualhosts"], "paths are in routes"),
            (["servername", "hostname", "hosts", "domains"], "a route names its host in host"),
            (["prefix", "uri", "pathprefix", "match"], "a route names the beginning of its path in path"),
            (
                ["proxypass", "reverseproxy", "service", "cluster", "target", "backend", "usebackend"],
                "a route names an upstream in upstream, and the upstream its servers in backends"
            ),
            (["services", "clusters"], "groups of servers are in upstreams"),
            (["targets", "loadassignment", "endpoints"], "an upstream's servers are in backends"),
            (["loadbalancer", "balance", "lbpolicy", "strategy", "policy"], "how a backend is chosen is in algorithm"),
            (["ip", "url"], "a backend's place is in address, as in 192.0.2.10:8080"),
            (
                ["healthcheck", "healthchecks", "check", "httpchk"],
                "an upstream's checks are in health, as in { type: \"http\", path: \"/health\" }"
            ),
            (["ssl", "https", "sslcertificate", "certificate"], "HTTPS is in a listener's tls, with its certificates"),
            (["listen"], "a listener has a port; the addresses of a node are in listen of its node file"),
            (
                ["maxfails", "outlierdetection", "circuitbreaker", "passive"],
                "how backends are left alone is in ejection"
            ),
            (["maxconn", "maxconnections"], "an upstream's are in limits; a node's in limits of its node file"),
            (
                ["proxyreadtimeout", "readtimeout", "timeout", "connecttimeout", "proxyconnecttimeout"],
                "how long a request waits is in timeouts of the upstream or the route"
            ),
            (["stickysession", "stickiness", "sessionaffinity", "cookie"], "a client stays at its backend by sticky"),
            (["realip", "setrealipfrom", "forwardedheaders"], "proxies in front are in clients, as trustedProxies"),
            (["clientmaxbodysize", "maxbodysize"], "how much a client may send is in limits of clients"),
            (["accesslog", "errorlog", "workerprocesses", "logging"], "it is set for each node, in its node file"),
            (
                ["rewrite", "stripprefix", "strippath", "rewritetarget", "urlrewrite"],
                "a route changes the path for its backends by rewrite"
            ),
            (
                ["headers", "addheader", "proxysetheader", "requestheader", "responseheader"],
                "a route changes headers by requestHeaders and responseHeaders"
            ),
            (["return", "fixedresponse", "directresponse"], "a route answers by itself with redirect or respond"),
            (["whitelist", "ipwhitelist", "ipallowlist", "iprestriction"], "a route names clients in allow and deny"),
            (["middlewares", "plugins", "filters"], "what several routes have in common is in policies"),
        ]
        return Dictionary(answers.flatMap { entry in entry.keys.map { ($0, entry.answer) } }) { first, _ in first }
    }()
}
