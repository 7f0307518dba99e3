/// Translates a server of `stream` into the keys of a TCP listener.
struct NginxStream {
    let scope: NginxScope
    /// The listener's port, or its range.
    let port: String
    let upstreams: NginxUpstreams
    let draft: Draft

    func settings() -> Members {
        scope.last("limit_conn")?.fail("set `clients.limits.connectionsPerAddress`, which applies to all listeners")
        var settings = scope.block.all("proxy_pass").converted(forwarding).last ?? ["forwardTo": ""]
        settings["idleTimeout"] = scope.timeout("proxy_timeout")
        let admitted = NginxAccess.admitted(by: scope.all(["allow", "deny"]))
        let rules = [Rule(scope.block, if: .not(admitted), .respond(403)), Rule(scope.block, .finish(with: [:]))]
        return settings + draft.accessList(for: rules, on: "")
    }

    private func forwarding(_ line: Directive) throws(Unsupported) -> Members {
        let target = scope.expandingConstants(line.value)
        if let host = target.removing(suffix: ":$server_port") {
            let firstPort = port.prefix(while: \.isNumber)
            return ["forwardTo": try upstream(for: "\(host):\(firstPort)", from: line), "keepPort": true]
        }
        let maps = scope.blocks[0].all("map", withValue: "$ssl_preread_server_name")
        if let map = maps.last(where: { $0.arguments.last == target }), scope.isOn("ssl_preread") {
            return ["forwardTo": .object(upstreamsByServerName(map))]
        }
        return ["forwardTo": try upstream(for: target, from: line)]
    }

    private func upstreamsByServerName(_ map: Directive) -> Members {
        let hasWildcards = !map.used().all("hostnames").isEmpty
        let entries = map.children.converted { entry -> [(String, Setting?)] in
            if entry.arguments.isEmpty { return [] }
            let upstream = try upstream(for: entry.value, from: entry)
            return try Self.serverNames(for: entry.name, hasWildcards: hasWildcards).map { ($0, upstream) }
        }
        return Members(entries.flatMap(\.self))
    }

    private static func serverNames(for key: String, hasWildcards: Bool) throws(Unsupported) -> [String] {
        if key == "default" { return ["*"] }
        if hasWildcards, key.hasPrefix(".") { return [String(key.dropFirst()), "*" + key] }
        if hasWildcards, key.hasPrefix("*.") { return [key] }
        guard !key.isEmpty, !key.contains(where: "~*".contains) else {
            throw Unsupported(
                "`forwardTo` takes only names, and wildcards such as *.example.org; see docs/traffic/tcp.md")
        }
        return [key]
    }

    private func upstream(for target: String, from line: Directive) throws(Unsupported) -> Setting {
        var variant = Members()
        if scope.isOn("proxy_ssl") { variant = NginxBackendTLS(scope: scope, prefix: "proxy").settings(for: target) }
        if scope.isOn("proxy_protocol") { variant["proxyProtocol"] = "v1" }
        if let timeout = scope.timeout("proxy_connect_timeout") { variant["timeouts", "connect"] = timeout }
        if !scope.isOn("proxy_next_upstream", default: true) {
            scope.last("proxy_next_upstream")?.report("if a backend accepts no connection, the gateway tries another")
        }
        return .text(try upstreams.upstream(for: target, variant, from: line))
    }
}
