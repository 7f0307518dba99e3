import Posix

/// Translates the servers of a backend and their settings into an upstream.
struct HAProxyBackend {
    let proxy: ProxySection
    /// The port of the frontend that leads here, for servers that have none.
    let frontendPort: String?
    /// The option with which a frontend closes this backend's connections after each response.
    let closingOptionOfFrontend: Directive?
    let context: HAProxyContext

    /// Returns the upstream's name, or nil if no server takes traffic.
    func convert() -> String? {
        let servers = servers()
        guard let first = servers.first else { return nil }
        for server in servers where server.connection.members != first.connection.members {
            server.line.fail("an upstream has one protocol and TLS setting for all its servers; see `split` for two")
        }
        for name in servers.filter(\.hasDNSName).compactMap(\.resolvers).distinct { useResolvers(named: name) }
        let balancing = HAProxyBalancing(proxy: proxy, servers: servers)
        var upstream: Members = [
            "algorithm": balancing.algorithm, "backends": backends(servers), "health": health(servers),
        ]
        upstream += first.connection.members
        upstream += tuning(servers)
        upstream += [
            "timeouts": timeouts(first.connection).unlessEmpty, "retries": retries, "sticky": balancing.sticky,
        ]
        return context.draft.addUpstream(proxy.name, upstream, source: proxy.section)
    }

    private func servers() -> [HAProxyServer] {
        var inherited: [String] = []
        var servers: [HAProxyServer] = []
        for line in proxy.all(["ssl-default-server-options", "default-server", "server", "server-template"]) {
            guard line.name.hasPrefix("server") else {
                inherited += line.used().arguments
                continue
            }
            servers += [line].converted {
                try HAProxyServer($0, inherited: inherited, in: proxy, frontendPort: frontendPort)
            }
        }
        return servers
    }

    /// A name is often repeated to get a server for each of its addresses, which the gateway does by itself.
    private func backends(_ servers: [HAProxyServer]) -> Setting {
        let groups = servers.grouped(by: \.backend)
        if groups.count == 1 { return .list([servers[0].backend]) }
        for group in groups where group.count > 1 {
            group[1].line.report("an address is listed only once; give it a `weight` for a larger share")
        }
        return .list(groups.map { .commented($0[0].backend, $0[0].line.value) })
    }

    private func health(_ servers: [HAProxyServer]) -> Setting? {
        guard let check = servers.compactMap(\.check).first else { return nil }
        var health = HAProxyHealthCheck(proxy: proxy, draft: context.draft).kind + check
        for server in servers where server.check != check {
            if server.check?["port"] != check["port"] || server.check?["tls"] != check["tls"] {
                server.line.fail("an upstream checks all its servers on one port, with one TLS setting")
            } else if server.check == nil {
                server.line.report("it is now checked like the other servers, and must pass that check")
                // A server without `check` is never down in HAProxy.
                health["lastResort"] = true
            } else {
                server.line.report("it is checked with the interval and counts of the first server")
            }
        }
        return .object(health)
    }

    /// Each setting comes from the first server that has it. A backup's small limit must not slow the others down.
    private func tuning(_ servers: [HAProxyServer]) -> Members {
        var tuning = servers.reversed().map(\.tuning).reduce(Members(), +)
        tuning["limits"] = (servers.first { !$0.isBackup } ?? servers[0]).tuning["limits"]
        for server in servers {
            let keys = (tuning + server.tuning).pairs.map(\.name)
            for key in keys where server.tuning[key] != tuning[key] {
                server.line.report("it gets the `\(key)` of another server, because an upstream has one for all")
            }
        }
        return tuning
    }

    private func timeouts(_ connection: HAProxyConnection) -> Members {
        var timeouts: Members = ["connect": proxy.timeout("connect")?.timeout]
        guard proxy.isHTTP else { return timeouts }
        timeouts["response"] = proxy.timeout("server")?.timeout
        timeouts["idle"] = timeouts["response"]
        if connection.httpVersion == nil, let option = proxy.closingOption ?? closingOptionOfFrontend {
            option.used()
            timeouts["keepAlive"] = "0s"
        } else if let reuse = proxy.last("http-reuse"), reuse.value == "never" {
            reuse.report("clients share connections, except with NTLM; `timeouts.keepAlive: \"0s\"` prevents that")
        }
        return timeouts
    }

    private var retries: Setting? {
        if proxy.last("retry-on")?.value == "none" { return 0 }
        return proxy.all(["retries"]).suffix(1).converted { Setting.number(min(try Int(word: $0.value), 10)) }.first
    }

    private func useResolvers(named name: String) {
        guard let section = context.section("resolvers", named: name) else { return }
        // Docker's name server is the one in the container's resolv.conf, and exists nowhere else.
        let lines = section.all("nameserver").filter {
            $0.arguments.count > 1 && !$0.arguments[1].hasPrefix("127.0.0.11:")
        }
        guard !lines.isEmpty else { return section.drop("the gateway asks the name servers of /etc/resolv.conf") }
        for line in section.used().children { line.drop(Note.connections) }
        let addresses = lines.map { $0.used().arguments[1] }
        let known = context.draft.setup.nodeSettings["nameServers"]?.allTexts ?? addresses
        guard known == addresses, addresses.count <= 8, addresses.allSatisfy({ IPAddress(Endpoint($0).host) != nil })
        else {
            return section.report("put the IP addresses of name servers that know all backends into `nameServers`")
        }
        context.draft.setup.nodeSettings["nameServers"] = .texts(addresses)
        section.report("with `nameServers` in the node files, these servers resolve the names of all backends")
    }
}
