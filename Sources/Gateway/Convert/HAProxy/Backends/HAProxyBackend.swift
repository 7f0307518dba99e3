/// Translates the servers of a backend and their settings into an upstream.
struct HAProxyBackend {
    let proxy: ProxySection
    /// The port of the frontend that leads here, for servers that have none.
    let frontendPort: String?
    let draft: Draft

    private static let needless = """
        cookie id init-addr resolvers resolve-prefer resolve-opts fastinter downinter ciphers ssl-min-ver ssl-max-ver
        check-sni check-alpn minconn maxqueue max-reuse pool-max-conn pool-purge-delay observe error-limit on-error
        on-marked-up alpn
        """.words
    private static let valued =
        needless
        + "weight inter rise fall port maxconn slowstart on-marked-down verify verifyhost sni ca-file crt proto".words

    private struct Server {
        let line: Directive
        let value: Setting
        let isBackup: Bool
        let check: Members?
        /// The settings that all backends of an upstream must share.
        let connection: Members
        let tuning: Members
    }

    /// Returns the upstream's name, or nil if no server takes traffic.
    func convert() -> String? {
        var (inherited, servers): ([String], [Server]) = ([], [])
        for line in proxy.all(["default-server", "server"]) {
            if line.name == "server" { servers += [line].converted { try server($0, inherited) } }
            if line.name == "default-server" { inherited += line.used().arguments }
        }
        guard let first = servers.first else { return nil }
        let check = servers.first { $0.check != nil }?.check
        for server in servers
        where server.check != check || server.tuning != first.tuning || server.connection != first.connection {
            server.line.report("it gets the same checks and limits as the backend's other servers")
            if server.connection != first.connection || server.check?["port"] != check?["port"] {
                server.line.fail("an upstream has one protocol, TLS setting and port to check for all its servers")
            }
        }
        let backends = servers.count == 1 ? [first.value] : servers.map { .commented($0.value, $0.line.value) }
        // HAProxy never uses a server that is down, but one without `check` is never down.
        let lastResort: Members = ["lastResort": servers.allSatisfy { $0.check != nil } ? false : nil]
        let health =
            check.map { HAProxyHealthCheck(proxy: proxy, draft: draft).kind + $0 + lastResort } ?? ["type": "none"]
        let upstream: Members = [
            "algorithm": algorithm(servers), "backends": .list(backends), "health": .object(health),
        ]
        return draft.addUpstream(
            proxy.name, upstream + first.connection + first.tuning + settings, source: proxy.section)
    }

    private func server(_ line: Directive, _ inherited: [String]) throws(Unsupported) -> Server? {
        guard let address = line.arguments.dropFirst().first else { throw .arguments }
        var options = Keywords(inherited + line.arguments.dropFirst(2), withValues: Self.valued)
        let (weight, isBackup) = (try options.number("weight") ?? 1, options.has("backup"))
        if options.has("disabled") || weight == 0 {
            line.report(Note.disabledServer)
            return nil
        }
        let socket = address.hasPrefix("/") ? address : address.removing(prefix: "unix@")
        let target =
            if let socket { "unix:\(socket)" } else { try Endpoint(address).backend(defaultPort: frontendPort) }
        let (tls, proto) = (tls(&options), options.take("proto"))
        guard proto?.isOne(of: "h1 h2") != false else { throw Unsupported("for FastCGI, see docs/traffic/php.md") }
        let connection: Members = [
            "tls": options.has("ssl") ? tls : nil, "protocol": proto == "h2" ? "http2" : nil,
            "proxyProtocol": options.has("send-proxy-v2") ? "v2" : options.has("send-proxy") ? "v1" : nil,
        ]
        let interval = try Milliseconds(options.take("inter") ?? "2s", unit: "ms")
        let check: Members = [
            "port": try options.number("port").map(Setting.number), "tls": options.has("check-ssl") ? tls : nil,
            "interval": interval.setting(50...3_600_000),
            "timeout": (proxy.timeout("check") ?? interval).setting(500...60_000),
            "rise": try options.number("rise").map(Setting.number), "fall": .number(try options.number("fall") ?? 3),
        ]
        var tuning: Members = ["closeConnectionsAfter": options.has("on-marked-down") || proxy.isHTTP ? nil : "never"]
        tuning["slowStart"] = options.take("slowstart").flatMap {
            try? Milliseconds($0, unit: "ms").setting(1...3_600_000)
        }
        if let limit = try options.number("maxconn"), limit > 0 {
            let wait = (proxy.timeout("queue") ?? proxy.timeout("connect"))?.setting(10...3_600_000)
            tuning["limits"] = ["requestsPerBackend": .number(limit), "queueTimeout": wait]
        }
        let isChecked = options.has("check")
        try options.requireNoOthers(than: Self.needless + ["enabled", "check-send-proxy", "tfo"])
        let value = Setting.backend(target, weight: weight, isBackup: isBackup)
        return Server(
            line: line, value: value, isBackup: isBackup, check: isChecked ? check : nil, connection: connection,
            tuning: tuning)
    }

    private func tls(_ options: inout Keywords) -> Setting {
        let verifies = (options.take("verify") ?? proxy.last("ssl-server-verify")?.used().value) != "none"
        let sni = options.take("sni")?.removing(prefix: "str(")?.removing(suffix: ")")
        let authority = options.take("ca-file").flatMap { verifies && $0 != "@system-ca" ? $0 : nil }
        return [
            "verify": verifies ? nil : false, "authority": authority.map { .text(proxy.path($0, base: "ca-base")) },
            "serverName": (options.take("verifyhost") ?? sni).map(Setting.text),
            "certificate": options.take("crt").map { ["certificate": .text(proxy.path($0, base: "crt-base"))] },
        ]
    }

    private func algorithm(_ servers: [Server]) -> Setting? {
        let backups = servers.filter(\.isBackup)
        if backups.count > 1, proxy.last("option allbackups")?.used() == nil {
            let isFailover = servers.count - backups.count <= 1
            backups[1].line.report(
                isFailover ? "traffic does not return to the first server by itself" : "all backups share the load")
            if isFailover { return "failover" }
        }
        let names = ["leastconn": "least-connections", "source": "ip-hash", "random": "least-request-p2c"]
        let line = proxy.last("balance")?.used()
        if let line, names[line.value] == nil, !["", "roundrobin", "static-rr"].contains(line.value) {
            line.fail(Note.hashing)
        }
        return .algorithm(names[line?.value ?? ""] ?? "round-robin", isHTTP: proxy.isHTTP)
    }

    private var settings: Members {
        let response = proxy.isHTTP ? proxy.timeout("server")?.timeout : nil
        let timeouts: Members = ["connect": proxy.timeout("connect")?.timeout, "response": response, "idle": response]
        let retries = proxy.last("retries").flatMap { Int($0.used().value) }.map { Setting.number(min($0, 10)) }
        var settings: Members = ["timeouts": timeouts.unlessEmpty, "retries": retries]
        if proxy.isHTTP, let line = proxy.last("cookie", "appsession")?.used() {
            let (isOwn, isSecure) = (line.arguments.contains("insert"), line.arguments.contains("secure"))
            if !isOwn { line.report("the gateway sets a cookie of its own, instead of using the application's") }
            settings["sticky"] = isOwn ? ["cookie": .text(line.value), "secure": isSecure ? true : nil] : true
        }
        return settings
    }
}
