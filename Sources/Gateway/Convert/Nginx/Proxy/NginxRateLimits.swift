/// Translates `limit_req` and `limit_conn`.
struct NginxRateLimits {
    let scope: NginxScope
    let draft: Draft

    /// Adds the limits of a directive to the gateway file, and returns their names.
    func names(for directive: String) -> [String] { scope.all([directive]).converted(add) }

    private func add(_ line: Directive) throws(Unsupported) -> String {
        let name = line.parameter("zone") ?? line.value
        let zones = scope.blocks[0].all("\(line.name)_zone")
        guard let zone = zones.first(where: { $0.parameter("zone")?.hasPrefix(name + ":") == true }) else {
            throw Unsupported("its zone is not in these files; convert nginx.conf, or the output of `nginx -T`")
        }
        var limit: Members
        if line.name == "limit_req" {
            limit = try Self.rate(of: line, in: zone)
        } else {
            limit = ["concurrent": .number(try Int(word: line.arguments.last ?? ""))]
        }
        limit["by"] = try key(of: zone)
        if scope.isOn("\(line.name)_dry_run") { limit["dryRun"] = true }
        if scope.last("\(line.name)_status")?.used().value != "429" {
            zone.report("excess requests get the status 429")
        }
        let added = draft.addRateLimit(name, limit, source: zone)
        if draft.rateLimits.count(where: { $0.sources[0] === zone }) > 1 {
            zone.report("locations that use the zone with different numbers have separate counts")
        }
        return added
    }

    private static func rate(of line: Directive, in zone: Directive) throws(Unsupported) -> Members {
        try line.requireParameters(among: "zone burst nodelay delay", after: 0)
        let rate = zone.parameter("rate") ?? "1r/s"
        let perMinute = rate.removing(suffix: "r/m")
        let requests = try Int(word: perMinute ?? rate.removing(suffix: "r/s") ?? rate)
        let excess = try Int(word: line.parameter("burst") ?? "0")
        if excess > 0, !line.arguments.contains("nodelay") {
            line.report("as with `nodelay`, a client that is too fast is not slowed down, but refused after its burst")
        }
        // The burst of nginx counts only the requests after the first.
        return [
            "requests": .number(requests), "per": perMinute == nil ? "1s" : "1m", "burst": .number(excess + 1),
            "advertise": false,
        ]
    }

    /// Returns nil for the client's address, which is the gateway's default.
    private func key(of zone: Directive) throws(Unsupported) -> Setting? {
        if zone.value.isOne(of: "$binary_remote_addr $remote_addr") { return nil }
        if zone.value == "$server_name" {
            zone.report("requests are counted by route, not by server")
            return "route"
        }
        guard let header = zone.value.removing(prefix: "$http_"), !header.contains("$"),
            !header.isOne(of: "x_forwarded_for x_real_ip")
        else { throw Unsupported("the key of its zone is not converted; see `by` in docs/traffic/rate-limits.md") }
        zone.report("requests without this header are limited too, by their address")
        let name = header.replacing("_", with: "-")
        if let other = scope.underscoredSpelling(of: name) {
            zone.report("requests are counted by \(name); if clients send \(other), write that in `by`")
        }
        return .text("header:" + name)
    }
}
