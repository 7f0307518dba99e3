/// Where and how a health check connects, according to the server's keywords and a `connect` rule.
struct HAProxyCheckTarget {
    private var address: String?
    private var port: Int?
    private var serverName: String?
    /// Nil if the check does as the traffic does.
    private var usesTLS: Bool?
    private var sendsProxyHeader: Bool

    init(_ options: inout Keywords) throws(Unsupported) {
        address = options.take("addr")
        port = try options.number("port")
        serverName = options.take("check-sni")
        sendsProxyHeader = options.has("check-send-proxy")
        if options.has("no-check-ssl") || port != nil || address != nil { usesTLS = false }
        if options.has("check-ssl") { usesTLS = true }
    }

    func members(for server: Endpoint, _ connection: HAProxyConnection, in proxy: ProxySection) throws(Unsupported)
        -> Members
    {
        var target = self
        let rules = HAProxyCheckRules(proxy).lines("connect")
        if let rule = rules.first { try target.apply(rule.used()) }
        for rule in rules.dropFirst() { rule.fail(Note.healthCheck) }
        return try target.members(for: server, connection)
    }

    private mutating func apply(_ rule: Directive) throws(Unsupported) {
        var options = Keywords(rule.arguments, withValues: "port addr sni alpn proto comment".words)
        if !options.has("default") {
            usesTLS = false
            sendsProxyHeader = false
        }
        if options.has("ssl") { usesTLS = true }
        if options.has("send-proxy") { sendsProxyHeader = true }
        address = options.take("addr") ?? address
        port = try options.number("port") ?? port
        serverName = options.take("sni") ?? serverName
        if options.take("proto") == "h2" || options.take("alpn") == "h2" {
            rule.report("the check uses HTTP/2 only if the upstream does")
        }
        try options.requireNoOthers(than: ["linger", "comment", "alpn"])
    }

    private func members(for server: Endpoint, _ connection: HAProxyConnection) throws(Unsupported) -> Members {
        guard address ?? server.host == server.host else {
            throw Unsupported("only a program can check another address; see docs/traffic/health-checks.md")
        }
        // In the gateway, a check has the upstream's TLS and PROXY header unless it names a port.
        let hasProxyProtocol = connection.proxyProtocol != nil
        let isLikeTraffic = port.map(String.init) == server.port && sendsProxyHeader == hasProxyProtocol
        let ownPort = isLikeTraffic ? nil : port
        if sendsProxyHeader, ownPort != nil || !hasProxyProtocol {
            throw Unsupported("a check sends a PROXY header only on the port of traffic that has one too")
        }
        var members: Members = ["port": ownPort.map(Setting.number)]
        let inheritsTLS = ownPort == nil && connection.usesTLS
        if usesTLS ?? connection.usesTLS {
            let tls = connection.tls(serverName: serverName)
            if !inheritsTLS || tls != connection.tls() { members["tls"] = tls }
        } else if inheritsTLS {
            members["tls"] = false
        }
        return members
    }
}
