/// Translates `proxy_cache`. In doubt nothing is cached, so that nobody gets a response that was meant for somebody else.
struct NginxCache {
    let scope: NginxScope

    /// The gateway's key tells apart all requests that these do.
    private static let keyVariables: String =
        "scheme host http_host proxy_host server_name request_method request_uri uri is_args args query_string"
    /// These say nothing about who the client is.
    private static let neutralConditions: String = "$http_upgrade $http_pragma $http_cache_control 0"

    func setting() -> Setting? {
        guard let line = scope.last("proxy_cache")?.used(), line.value != "off" else { return nil }
        guard !line.value.contains("$"), treatsAllClientsAlike else {
            line.report(
                "responses are not cached, because the key or an exception depends on the client; see `cache` in "
                    + "docs/traffic/caching.md")
            return nil
        }
        line.report(
            "the cache is in memory, takes GET responses of up to 1 MiB, serves clients with cookies only `public` ones, "
                + "and ignores X-Accel-Expires; see docs/traffic/caching.md")
        scope.last("proxy_ignore_headers")?.report(
            "the cache obeys the backend's Cache-Control, Expires and Set-Cookie")
        for bypass in scope.all(["proxy_cache_bypass"]) + scope.all(["proxy_no_cache"])
        where bypass.used().arguments != ["$http_upgrade"] {
            bypass.report("clients cannot bypass the cache; use `gwnode cache purge`")
        }
        var cache: Members = ["lifetime": lifetime()]
        // By default, nginx removes a response that nobody has requested for this long.
        if scope.last("proxy_cache_use_stale")?.used().arguments.contains("error") == true {
            cache["staleIfError"] = "10m"
        }
        return cache.unlessEmpty ?? true
    }

    private var treatsAllClientsAlike: Bool {
        let key = scope.expandingConstants(scope.last("proxy_cache_key")?.value ?? "")
        let conditions = (scope.all(["proxy_cache_bypass"]) + scope.all(["proxy_no_cache"])).flatMap(\.arguments)
        return NginxVariable.names(in: key).allSatisfy { $0.isOne(of: Self.keyVariables) }
            && conditions.allSatisfy { $0.isOne(of: Self.neutralConditions) } && !scope.isOn("auth_basic")
    }

    /// The gateway has one lifetime for pages and for 404, and a new page should not stay missing for long.
    private func lifetime() -> Setting? {
        guard let line = validity(of: "200"), let time = Self.time(of: line) else { return nil }
        let timeIfMissing = validity(of: "404").flatMap(Self.time)
        if timeIfMissing != time {
            line.report(
                "`cache.lifetime` also applies to 301 and 404, so it is at most the time for 404, or else a minute")
        }
        return time.setting(0...min(timeIfMissing?.count ?? 60_000, 365 * 86_400_000))
    }

    private func validity(of status: String) -> Directive? {
        scope.all(["proxy_cache_valid"]).first { line in
            let statuses = line.arguments.count == 1 ? ["200", "301", "302"] : Array(line.arguments.dropLast())
            return statuses.contains(status) || statuses.contains("any")
        }
    }

    private static func time(of line: Directive) -> Milliseconds? {
        try? Milliseconds(line.used().arguments.last ?? "", unit: "s")
    }
}
