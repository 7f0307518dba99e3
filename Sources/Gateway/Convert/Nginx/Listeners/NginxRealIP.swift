import Posix

/// Translates `set_real_ip_from` for some servers.
struct NginxRealIP {
    let scopes: [NginxScope]

    /// The gateway has one list of proxies, so `scopes` must have all HTTP servers.
    func trustProxies(in draft: Draft) {
        let all = scopes + scopes.flatMap(Self.locationsWithOwnProxies)
        // Servers that inherit their lines need no pass of their own.
        let groups = all.grouped { scope in
            ["set_real_ip_from", "real_ip_header", "real_ip_recursive"].map {
                scope.last($0).map(ObjectIdentifier.init)
            }
        }
        for group in groups { trustProxies(of: group[0], in: draft) }
        let everyProxy = Set(groups.flatMap { Self.proxies(of: $0[0]) })
        let lessTrusting = groups.filter { Self.proxies(of: $0[0]) != everyProxy }.flatMap(\.self)
        guard !lessTrusting.isEmpty else { return }
        for group in groups {
            group[0].last("set_real_ip_from")?.report("the gateway trusts these proxies for all hosts and paths")
        }
        for scope in lessTrusting {
            Self.addressRule(in: scope)?.fail(
                "proxies that nginx trusts only elsewhere could state this address; check `clients.trustedProxies`")
        }
    }

    /// Returns the value of `proxyProtocolFrom`.
    func loadBalancers(for listen: Directive) -> Setting {
        var networks: [IPNetwork] = []
        for scope in scopes {
            let lines = Self.header(in: scope) == nil ? scope.all(["set_real_ip_from"]) : []
            if lines.isEmpty { Self.addressRule(in: scope)?.fail(Note.peerAddress) }
            networks += Self.networks(lines)
        }
        guard let list = Setting.texts(networks.flatMap(\.acceptedForm).map(\.description).distinct) else {
            return .anyProxy(for: listen)
        }
        listen.report("connections from other addresses than those of `set_real_ip_from` are reset")
        return list
    }

    private func trustProxies(of scope: NginxScope, in draft: Draft) {
        let lines = scope.all(["set_real_ip_from"])
        guard let first = lines.first, let header = Self.header(in: scope) else { return }
        let networks = Self.networks(lines)
        draft.trustProxies(networks, header: header, from: first)
        first.report("X-Forwarded-For ends with the proxy's address, not the client's; let backends read X-Real-IP")
        guard header.lowercased() == "x-forwarded-for", !scope.isOn("real_ip_recursive") else { return }
        if networks.contains(where: { $0.prefixLength == 0 }) {
            first.fail(
                "the gateway skips all trusted addresses in X-Forwarded-For, so clients could choose theirs; list only "
                    + "your proxies in `clients.trustedProxies`")
        } else {
            first.report("as with `real_ip_recursive on`, a client within these networks can state another address")
        }
    }

    private static func locationsWithOwnProxies(in server: NginxScope) -> [NginxScope] {
        let locations = server.block.all("location").flatMap(\.withDescendants)
        return locations.filter { !$0.all("set_real_ip_from", "real_ip_header").isEmpty }.map(server.entering)
    }

    private static func proxies(of scope: NginxScope) -> Set<String> {
        header(in: scope) == nil ? [] : Set(scope.all(["set_real_ip_from"]).map(\.value))
    }

    /// Returns nil if the address comes from the PROXY protocol.
    private static func header(in scope: NginxScope) -> String? {
        let header = scope.last("real_ip_header")?.used().value ?? "X-Real-IP"
        return header == "proxy_protocol" || scope.blocks[0].name == "stream" ? nil : header
    }

    private static func networks(_ lines: [Directive]) -> [IPNetwork] {
        lines.filter { $0.value != "unix:" }.converted { try IPNetwork(lenient: $0.value) }
    }

    private static func addressRule(in scope: NginxScope) -> Directive? {
        let lines = scope.all(["allow", "deny"]) + scope.block.withDescendants
        return lines.first { $0.name.isOne(of: "allow deny") && $0.value != "all" }
    }
}
