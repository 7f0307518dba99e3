/// Turns frontends into listeners and routes, and backends into upstreams.
struct HAProxyConverter {
    private let context: HAProxyContext
    private var frontends: [ProxySection] = []
    private var backends: [String: ProxySection] = [:]
    /// The upstream of each backend that is in use, which is nil if it has no servers.
    private var upstreams: [String: String?] = [:]

    private var draft: Draft { context.draft }

    static func convert(_ sections: [Directive], into draft: Draft) {
        let userlists = sections.filter { $0.name == "userlist" }
        var converter = HAProxyConverter(context: HAProxyContext(draft: draft, userlists: userlists))
        converter.collect(sections)
        for frontend in converter.frontends { converter.convert(frontend) }
        // A rule that is left to the operator may need a backend that no converted rule leads to.
        let open = converter.frontends.flatMap { $0.all(["use_backend"]) }.filter { $0.outcome == .unconverted }
        let names = open.contains { $0.value.contains("%") } ? sections.map(\.value) : open.map(\.value)
        for name in names { _ = converter.upstream(for: name, port: nil) }
    }

    private mutating func collect(_ sections: [Directive]) {
        let global = sections.filter { $0.name == "global" }.prefix(8).map { $0.used() }
        var (latest, named): ([Directive], [String: [Directive]]) = ([], [:])
        for section in sections where section.name.isOne(of: "defaults frontend backend listen") {
            let parents = section.argument(after: "from").map { named[$0] ?? [] }
            if parents?.isEmpty == true { section.fail("its defaults are missing; name that file first") }
            for page in section.all("errorfile")
            where page.arguments.last?.hasSuffix("errors/\(page.value).http") == true {
                page.drop("the gateway has error pages of its own")
            }
            let proxy = ProxySection(section: section, inherited: global + (parents ?? latest))
            let serves = !section.all(
                "server server-template default_backend use_backend monitor-uri redirect".words + [
                    "http-request return", "http-request redirect",
                ]
            ).isEmpty
            if section.name == "defaults" {
                latest = (parents ?? []).suffix(8) + [section.used()]
                named[section.value] = latest
            } else if proxy.last("disabled", "enabled")?.name == "disabled" {
                section.drop("the section is disabled")
            } else if section.name != "backend", !serves,
                !section.all("stats enable", "stats uri", "http-request use-service").isEmpty
            {
                section.drop(Note.statistics)
            } else {
                if section.name != "backend" { frontends.append(proxy) }
                if section.name != "frontend" { backends[section.value] = proxy }
            }
        }
    }

    private mutating func upstream(for name: String, port: String?) -> String? {
        guard let proxy = backends[name] else { return nil }
        let takesPort = proxy.section.used().all("server").contains {
            $0.arguments.dropFirst().first?.contains(":") == false
        }
        let key = takesPort ? "\(name) \(port ?? "")" : name
        if upstreams[key] == nil {
            upstreams[key] = .some(HAProxyBackend(proxy: proxy, frontendPort: port, draft: draft).convert())
        }
        return upstreams[key] ?? nil
    }

    private mutating func convert(_ frontend: ProxySection) {
        let section = frontend.section.used()
        let fallback = frontend.last("default_backend") ?? (section.name == "listen" ? section : nil)
        let choices = section.all("use_backend") + (fallback.map { [$0] } ?? [])
        let used = choices.compactMap { backends[$0.value] }
        let isHTTP = frontend.isHTTP || !used.isEmpty && used.allSatisfy(\.isHTTP)
        let binds = HAProxyBinds(frontend: frontend, isHTTP: isHTTP, draft: draft).convert()
        let own = HAProxyRules(proxy: frontend, binds: binds, context: context)
        let responseRules = own.responseRules
        var selection = choices.converted { line in
            guard let backend = backends[line.value] else {
                throw Unsupported(
                    "no backend has this name; name its file too, or write a route for each that a map gives")
            }
            let condition = line.name == "use_backend" ? try own.condition(of: line) : .always
            let upstream = upstream(for: line.value, port: binds.count == 1 ? binds[0].port : nil)
            let last = Rule(
                backend.section, upstream.map { forward(to: $0, [frontend, backend], isHTTP) } ?? .respond(503))
            // The rules of a `listen` section run only once.
            guard isHTTP, backend.section !== section else {
                return Rule(line, if: condition, .jump(responseRules + [last]))
            }
            let inner = HAProxyRules(proxy: backend, binds: binds, context: context)
            return Rule(
                line, if: condition, .jump(inner.requestRules(before: inner.responseRules + responseRules + [last])))
        }
        selection.append(Rule(section, .respond(503)))
        guard isHTTP else { return binds.forEach { addForwarding(to: $0, selection, own, backends: used) } }
        draft.addRoutes(for: own.requestRules(before: selection), in: Match(listeners: Set(binds.map(\.name))))
        draft.settings["clients", "limits"] = ["bodyBytes": .largestBody]
        draft.raiseClientTimeout("keepAlive", to: frontend.timeout("http-keep-alive"))
        draft.raiseClientTimeout("tunnel", to: used.compactMap { $0.timeout("tunnel") }.max())
    }

    private func forward(to upstream: String, _ proxies: [ProxySection], _ isHTTP: Bool) -> Rule.Effect {
        let compresses = !proxies.compactMap { $0.last("compression algo")?.used() }.isEmpty
        // HAProxy passes a backend's errors on, instead of retrying.
        let http: Members = ["retryPolicy": ["statuses": .list([])], "compression": compresses ? true : nil]
        return .finish(with: ["upstream": .text(upstream)] + (isHTTP ? http : [:]))
    }

    private func addForwarding(
        to bind: HAProxyBinds.Listener, _ selection: [Rule], _ own: HAProxyRules, backends: [ProxySection]
    ) {
        var targets = Members()
        for (route, _, priority) in RouteOrder.arrange(
            draft.compiler.routes(for: selection, in: Match(listeners: [bind.name])))
        {
            let isByName =
                route.match == Match(listeners: [bind.name], hosts: route.match.hosts) && route.action.access.count == 0
            if priority != 0 || !isByName || route.action.refuses && route.match.hosts != nil {
                route.source.fail(
                    "a TCP listener only chooses by server name, the most specific first; see docs/traffic/tcp.md")
            }
            for host in route.match.hosts ?? ["*"] {
                targets[host] = targets[host] ?? route.action.settings["upstream"]
            }
        }
        let timeouts = backends.flatMap {
            $0.timeout("tunnel").map { [$0] } ?? [$0.timeout("server"), own.proxy.timeout("client")]
        }
        // With several backends, their own rules stay unconverted.
        let section = own.proxy.section
        let inner =
            backends.count == 1 && backends[0].section !== section
            ? HAProxyRules(proxy: backends[0], binds: own.binds, context: context) : nil
        let admit = [Rule(section, .finish(with: [:]))]
        let access = draft.accessList(
            for: own.connectionRules(before: inner?.connectionRules(before: admit) ?? admit), on: bind.name)
        let target = targets.pairs.map(\.name) == ["*"] ? targets["*"] : .object(targets)
        draft.listeners[bind.index].value +=
            ["forwardTo": target, "idleTimeout": timeouts.compactMap(\.self).max()?.timeout] + access
    }
}
