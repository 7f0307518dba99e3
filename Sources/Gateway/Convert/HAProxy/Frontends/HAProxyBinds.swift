/// Translates the `bind` lines of a frontend into listeners.
struct HAProxyBinds {
    struct Listener {
        /// Its position among the draft's listeners.
        let index: Int
        let name: String
        let port: String
        let hasTLS: Bool
        let isHTTP: Bool
        let acceptsProxy: Bool

        var isRange: Bool { port.contains("-") }
        /// The value of `dst_port`, if all connections have the same.
        var destinationPort: String? { isRange || acceptsProxy ? nil : port }
        var firstPort: String { String(port.prefix { $0 != "-" }) }
    }

    private struct Socket {
        let line: Directive
        /// Nil stands for all addresses.
        let address: String?
        let port: String
        let isIPv6: Bool
        let isOnlyIPv6: Bool
        let settings: Members
    }

    let frontend: ProxySection
    let isHTTP: Bool
    let draft: Draft

    private static let needlessValued: [String] = """
        name id guid-prefix label backlog process thread shards nice mss tcp-ut idle-ping ecdhe tls-ticket-keys
        """.words
    private static let needlessFlags: [String] = """
        v4v6 transparent defer-accept tfo prefer-client-ciphers no-ca-names no-strict-sni
        """.words
    private static let valued: [String] = """
        crt-list default-crt proto maxconn interface namespace ca-ignore-err crt-ignore-err ca-verify-file ca-sign-file
        ca-sign-pass accept-netscaler-cip mode user group uid gid
        """.words

    func convert() -> [Listener] {
        // An old spelling puts the address on the section's own line.
        let hasOwnAddress = frontend.section.arguments.dropFirst().first?.contains(":") == true
        let lines = (hasOwnAddress ? [frontend.section] : []) + frontend.all(["bind"])
        if lines.isEmpty { frontend.section.fail("it has no `bind`") }
        let groups = lines.converted(sockets).flatMap(\.self).grouped { [Setting.text($0.port), .object($0.settings)] }
        return groups.map { sockets in
            listener(for: sockets, named: groups.count == 1 ? frontend.name : "\(frontend.name)-\(sockets[0].port)")
        }
    }

    private func listener(for sockets: [Socket], named name: String) -> Listener {
        let wildcards = sockets.filter { $0.address == nil }
        if wildcards.allSatisfy(\.isOnlyIPv6) {
            wildcards.first?.line.fail("the listener would serve IPv4 too; list its IPv6 `addresses`")
        }
        let first = sockets[0]
        let name = draft.addListener(
            name, port: first.port, addresses: sockets.map(\.address), first.settings,
            sources: sockets.map(\.line) + [frontend.section])
        if !wildcards.isEmpty, !wildcards.contains(where: \.isIPv6) {
            if let single = sockets.first(where: \.isIPv6) {
                single.line.report("the port is now open on all IPv6 addresses; to limit that, list its `addresses`")
            } else {
                draft.restrictToIPv4(listener: name)
            }
        }
        return Listener(
            index: draft.listeners.count - 1, name: name, port: first.port, hasTLS: first.settings["tls"] != nil,
            isHTTP: isHTTP, acceptsProxy: first.settings["proxyProtocolFrom"] != nil)
    }

    private func sockets(of line: Directive) throws(Unsupported) -> [Socket] {
        let words = line.arguments.dropFirst(line.name == "bind" ? 0 : 1)
        if line.value.hasPrefix("quic") {
            line.report(Note.http3)
            return []
        }
        let inherited = frontend.all(["ssl-default-bind-options"]).flatMap { $0.used().arguments }
        var options = Keywords(
            inherited + words.dropFirst(), withValues: Self.valued + Self.needlessValued + TLSOptions.valued)
        var settings = try HAProxyBindTLS(line: line, frontend: frontend, isHTTP: isHTTP, draft: draft).take(&options)
        if options.take("proto") == "h2" { settings["http2"] = true }
        if options.has("accept-proxy") { settings["proxyProtocolFrom"] = .anyProxy(for: line) }
        if let limit = try options.number("maxconn") { HAProxyLimits(draft: draft).allowConnections(limit, at: line) }
        let isOnlyIPv6 = options.has("v6only")
        var sockets: [Socket] = []
        for text in (words.first ?? "").split(separator: ",") {
            let endpoint = Endpoint(haproxy: String(text))
            let isIPv6 = endpoint.host.contains(":") || text.contains("6@")
            sockets.append(
                Socket(
                    line: line, address: try endpoint.listenAddress(), port: endpoint.port ?? "",
                    isIPv6: isIPv6, isOnlyIPv6: isOnlyIPv6 && isIPv6, settings: settings))
        }
        try options.requireNoOthers(than: Self.needlessValued + Self.needlessFlags + TLSOptions.needless)
        return sockets
    }
}

extension Condition {
    static func listeners(_ listeners: [HAProxyBinds.Listener]) -> Condition {
        .test(.listeners(Set(listeners.map(\.name))))
    }
}
