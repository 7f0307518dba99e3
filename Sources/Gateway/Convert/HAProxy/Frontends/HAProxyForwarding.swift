/// Gives the listeners of a frontend in TCP mode their targets and access rules.
struct HAProxyForwarding {
    let rules: HAProxyRules
    let backends: [ProxySection]

    private var frontend: ProxySection { rules.proxy }
    private var draft: Draft { rules.context.draft }

    /// - Parameter selection: The rules that choose a backend.
    func convert(_ selection: [Rule]) {
        for proxy in [frontend] + backends where !proxy.isHTTP {
            for line in proxy.section.children where Self.isAboutHTTP(line) {
                line.drop("HAProxy ignores it in TCP mode")
            }
        }
        for backend in backends where backend.isHTTP {
            backend.section.fail("a listener serves either TCP or HTTP; see how to share a port in docs/traffic/tcp.md")
        }
        for listener in rules.binds {
            var settings: Members = ["forwardTo": target(of: listener, selection), "idleTimeout": idleTimeout]
            if listener.isRange, keepsPort() { settings["keepPort"] = true }
            settings += accessList(of: listener)
            draft.listeners[listener.index].value += settings
        }
    }

    private static func isAboutHTTP(_ line: Directive) -> Bool {
        ["http-request ", "http-response ", "redirect", "reqadd", "rspadd"].contains(where: line.name.hasPrefix)
    }

    private func target(of listener: HAProxyBinds.Listener, _ selection: [Rule]) -> Setting? {
        var targets = Members()
        let routes = draft.compiler.routes(for: selection, in: Match(listeners: [listener.name]))
        for (route, _, priority) in RouteOrder.arrange(routes) {
            let isByName = route.match == Match(listeners: [listener.name], hosts: route.match.hosts)
            let refusesName = route.action.refuses && route.match.hosts != nil
            if priority != 0 || !isByName || route.action.access.count > 0 || refusesName {
                route.source.fail(
                    "a TCP listener only chooses by server name, the most specific first; see docs/traffic/tcp.md")
            }
            for host in route.match.hosts ?? ["*"] where targets[host] == nil {
                targets[host] = route.action.settings["upstream"]
            }
        }
        return targets.pairs.map(\.name) == ["*"] ? targets["*"] : .object(targets)
    }

    private var idleTimeout: Setting? {
        var times: [Milliseconds] = []
        for backend in backends {
            if let tunnel = backend.timeout("tunnel") {
                times.append(tunnel)
                continue
            }
            let sides = [backend.timeout("server"), frontend.timeout("client")].compactMap(\.self)
            if sides.isEmpty { return nil }
            times += sides
        }
        return (times.first { $0.count == 0 } ?? times.max())?.timeout
    }

    private func keepsPort() -> Bool {
        let servers = backends.flatMap(\.servers)
        guard servers.contains(where: HAProxyServer.takesClientsPort) else { return false }
        for line in servers where !HAProxyServer.takesClientsPort(line) {
            line.fail("behind a range of ports, either all servers keep the client's port or none does")
        }
        return true
    }

    private func accessList(of listener: HAProxyBinds.Listener) -> Members {
        var next = [Rule(frontend.section, .finish(with: [:]))]
        // With several backends, their own rules stay unconverted.
        if backends.count == 1, backends[0].section !== frontend.section {
            next = rules.entering(backends[0]).connectionRules(before: next)
        }
        return draft.accessList(for: rules.connectionRules(before: next), on: listener.name)
    }
}
