/// Turns frontends into listeners and routes, and backends into upstreams.
struct HAProxyConverter {
    private let context: HAProxyContext
    private var frontends: [ProxySection] = []
    private var backends: [String: ProxySection] = [:]
    /// The option with which any frontend closes the connections of a backend.
    private var closingOptions: [String: Directive] = [:]
    /// The upstream of each backend that is in use, which is nil if it has no servers.
    private var upstreams: [String: String?] = [:]

    private var draft: Draft { context.draft }

    static func convert(_ sections: [Directive], into draft: Draft) {
        var converter = HAProxyConverter(context: HAProxyContext(draft: draft, file: Directive(enclosing: sections)))
        converter.collect(sections)
        for frontend in converter.frontends { converter.convert(frontend) }
        // A rule that is left to the operator may need a backend that no converted rule leads to.
        let open = converter.frontends.flatMap { $0.all(["use_backend"]) }.filter { $0.outcome == .unconverted }
        let names = open.contains { $0.value.contains("%") } ? sections.map(\.value) : open.map(\.value)
        for name in names { _ = converter.upstream(for: name, port: nil) }
        converter.convertAbortOnClose()
        HAProxyAffinity.reportShared(among: converter.backends.values.filter(\.section.wasConverted))
        draft.applyDefaults(.haproxy)
    }

    private mutating func collect(_ sections: [Directive]) {
        let global = sections.filter { $0.name == "global" }.prefix(8).map { $0.used() }
        var latestDefaults: [Directive] = []
        var namedDefaults: [String: [Directive]] = [:]
        for section in sections where section.name.isOne(of: "defaults frontend backend listen") {
            let parents = section.argument(after: "from").map { namedDefaults[$0] ?? [] }
            if parents?.isEmpty == true { section.fail("its defaults are missing; name that file first") }
            if section.name == "defaults" {
                latestDefaults = (parents ?? []).suffix(8) + [section.used()]
                namedDefaults[section.value] = latestDefaults
            } else {
                add(ProxySection(section: section, inherited: global + (parents ?? latestDefaults)))
            }
        }
    }

    private mutating func add(_ proxy: ProxySection) {
        guard proxy.last("disabled", "enabled")?.name != "disabled" else {
            return proxy.section.drop("the section is disabled")
        }
        if proxy.section.name != "frontend" { backends[proxy.name] = proxy }
        guard proxy.section.name != "backend" else { return }
        let statistics = HAProxyStatistics(proxy: proxy)
        guard !statistics.isWholeSection else { return statistics.leaveOutSection() }
        frontends.append(proxy)
        if let option = proxy.closingOption {
            for choice in proxy.backendChoices { closingOptions[choice.value] = option }
        }
    }

    /// - Parameter port: The port for servers that have none.
    private mutating func upstream(for name: String, port: String?) -> String? {
        guard let proxy = backends[name] else { return nil }
        let key = "\(name) \(port ?? "")"
        if let known = upstreams[key] { return known }
        proxy.section.used()
        let upstream = HAProxyBackend(
            proxy: proxy, frontendPort: port, closingOptionOfFrontend: closingOptions[name], context: context
        ).convert()
        upstreams.updateValue(upstream, forKey: key)
        return upstream
    }

    private mutating func convert(_ frontend: ProxySection) {
        let section = frontend.section.used()
        if let mode = frontend.last("mode"), !mode.value.isOne(of: "http tcp") {
            mode.fail("a listener serves either HTTP or TCP")
        }
        let choices = frontend.backendChoices
        let used = choices.map(\.value).distinct.compactMap { backends[$0] }
        let isHTTP = frontend.isHTTP || !used.isEmpty && used.allSatisfy(\.isHTTP)
        let binds = HAProxyBinds(frontend: frontend, isHTTP: isHTTP, draft: draft).convert()
        let rules = HAProxyRules(proxy: frontend, frontend: frontend, binds: binds, context: context)
        var selection = choices.converted { try rule(for: $0, of: rules, isHTTP: isHTTP) }
        selection.append(Rule(section, isHTTP ? rules.respond(503, at: section) : .respond(503)))

        let limits = HAProxyLimits(draft: draft)
        limits.raiseForConnections(of: frontend)
        guard isHTTP else { return HAProxyForwarding(rules: rules, backends: used).convert(selection) }
        limits.raiseForRequests(of: frontend, backends: used)
        draft.addRoutes(for: rules.requestRules(before: selection), in: Match(listeners: Set(binds.map(\.name))))
        // HAProxy recognises HTTP/2 without TLS by itself, which clients of gRPC servers rely on.
        let serverWords = used.flatMap { $0.all(["default-server"]) + $0.servers }.flatMap(\.arguments)
        if serverWords.contains("h2"), frontend.option("disable-h2-upgrade") == nil {
            for bind in binds where !bind.hasTLS { draft.listeners[bind.index].value["http2"] = true }
        }
    }

    /// Translates a line that chooses a backend.
    private mutating func rule(for line: Directive, of outer: HAProxyRules, isHTTP: Bool) throws(Unsupported) -> Rule {
        guard let backend = backends[line.value] else {
            throw Unsupported("no backend has this name; name its file too, or write a route for each that a map gives")
        }
        let condition = line.name == "use_backend" ? try outer.condition(of: line) : .always
        let inner = outer.entering(backend)
        var targets: [Rule] = []
        var port: String?
        if let server = backend.servers.first(where: HAProxyServer.takesClientsPort) {
            if isHTTP, outer.binds.contains(where: \.isRange) {
                server.fail("only a TCP listener can keep the port of a range; give the server a port")
            }
            for bind in outer.binds.dropLast() {
                targets.append(Rule(line, if: .listeners([bind]), target(inner, port: bind.firstPort, isHTTP: isHTTP)))
            }
            port = outer.binds.last?.firstPort
        }
        targets.append(Rule(line, target(inner, port: port, isHTTP: isHTTP)))
        // The rules of a `listen` section run only once.
        let hasOwnRules = isHTTP && !inner.isFrontend
        return Rule(line, if: condition, .jump(hasOwnRules ? inner.requestRules(before: targets) : targets))
    }

    private mutating func target(_ backend: HAProxyRules, port: String?, isHTTP: Bool) -> Rule.Effect {
        guard let upstream = upstream(for: backend.proxy.name, port: port) else {
            return isHTTP ? backend.respond(503, at: backend.proxy.section) : .respond(503)
        }
        return isHTTP ? backend.forward(to: upstream) : .finish(with: ["upstream": .text(upstream)])
    }

    /// The gateway has one setting for all backends.
    private func convertAbortOnClose() {
        let used = backends.values.filter { $0.section.wasConverted && $0.isHTTP }
        let options = used.compactMap { $0.option("abortonclose")?.used() }
        guard !options.isEmpty else { return }
        if options.count == used.count {
            draft.settings["clients", "halfClose"] = "abort"
            return
        }
        for option in options {
            option.report(
                "requests go on after their client has closed, as for other backends; see `clients.halfClose`")
        }
    }
}
