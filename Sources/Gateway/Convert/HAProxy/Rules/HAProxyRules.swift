/// Translates the rules of one frontend or backend, in the order in which HAProxy runs them.
struct HAProxyRules {
    let proxy: ProxySection
    /// The frontend through which requests arrive, which may be `proxy` itself.
    let frontend: ProxySection
    let binds: [HAProxyBinds.Listener]
    let context: HAProxyContext

    private static let requestVerbs: [String] =
        HAProxyHeaderChange.verbs + PathChange.haproxyVerbs
        + "allow deny reject tarpit silent-drop auth redirect return use-service".words

    var isFrontend: Bool { proxy.section === frontend.section }

    var errorPages: HAProxyErrorPages {
        HAProxyErrorPages(proxies: isFrontend ? [proxy] : [frontend, proxy], context: context)
    }

    func entering(_ other: ProxySection) -> HAProxyRules {
        HAProxyRules(proxy: other, frontend: frontend, binds: binds, context: context)
    }

    func format(for line: Directive) -> LogFormat {
        var format = LogFormat(expandingVariable: { proxy.expandingVariable(in: $0, for: line) })
        if binds.count == 1, let port = binds[0].destinationPort { format.port = port }
        return format
    }

    func condition(of line: Directive, guardsAccess: Bool = false) throws(Unsupported) -> Condition {
        let translator = ACLTranslator(
            rule: line, proxy: proxy, binds: binds, context: context, guardsAccess: guardsAccess)
        let condition = try translator.condition()
        // HAProxy tests every occurrence of a field, and a route only the first.
        let refuses = line.name != "http-request allow" && line.value != "accept"
        for case .field(let field, _) in guardsAccess ? condition.tests(toBe: refuses) : []
        where field.name != "host" {
            guard field.kind == .headers else {
                throw Unsupported("a client could hide the value behind another of the same name; decide on a `match`")
            }
            line.report("if a client repeats the header, only the first is tested")
        }
        let admitted = condition.tests(toBe: !(guardsAccess && refuses))
        for case .methods(let methods) in admitted where methods.contains("CONNECT") {
            let note = "the gateway answers CONNECT with 501; reach a forward proxy in `mode tcp`"
            if methods.count == 1 { throw Unsupported(note) }
            line.report(note)
        }
        return condition
    }

    /// The rules for connections, followed by `next`.
    func connectionRules(before next: [Rule]) -> [Rule] {
        ["content", "session", "connection"].reduce(next) { next, phase in
            let all = proxy.all(["tcp-request \(phase)"])
            for line in all where ["track-sc", "capture", "set-var"].contains(where: line.value.hasPrefix) {
                line.drop(Note.unused)
            }
            let lines = all.filter { $0.value.isOne(of: "accept reject silent-drop") }
            let effective = lines.prefix((lines.lastIndex { $0.value != "accept" } ?? -1) + 1)
            for line in lines.dropFirst(effective.count) { line.drop("no rule that refuses follows it") }
            if phase == "connection", proxy.all(["bind"]).contains(where: { $0.arguments.contains("accept-proxy") }) {
                effective.first?.fail(Note.peerAddress)
            }
            return effective.converted {
                Rule(
                    $0, if: try condition(of: $0, guardsAccess: true),
                    $0.value == "accept" ? .jump(next) : .respond(403))
            } + next
        }
    }

    /// The rules for requests, followed by `next`.
    func requestRules(before next: [Rule]) -> [Rule] {
        var later = proxy.all(["reqadd", "reqdel", "reqidel", "reqrep", "reqirep"]).converted(rules).flatMap(\.self)
        // The frontend has already answered for a page that both sections inherit.
        let statistics = ["stats uri", "stats enable", "stats auth", "stats http-request"]
        if isFrontend || !proxy.all(statistics).elementsEqual(frontend.all(statistics), by: ===) {
            later += HAProxyStatistics(proxy: proxy).rules
        }
        later += proxy.all(["redirect"]).converted(requestRule)
        later += next

        let errors = errorPages.setting
        var earlier = [Rule(proxy.section, .edit { $0.settings["errors"] = errors })]
        if isFrontend, let monitor = proxy.last("monitor-uri")?.used() {
            earlier.append(Rule(monitor, if: .path(monitor.value, isExact: true), respond(200, at: monitor)))
        }
        let lines = proxy.all(["block"]) + proxy.all(Self.requestVerbs.map { "http-request \($0)" })
        let translated: [[Rule]] = lines.converted { line in
            guard line.name == "http-request allow" else { return try rules(for: line) }
            return [Rule(line, if: try condition(of: line, guardsAccess: true), .jump(later))]
        }
        return connectionRules(before: earlier + translated.flatMap(\.self) + later)
    }

    /// A header with the listener's port needs a rule for each port, because clients choose the value of `{port}`.
    private func rules(for line: Directive) throws(Unsupported) -> [Rule]? {
        var format = format(for: line)
        guard try HAProxyHeaderChange.parse(line, format)?.template?.contains("{port}") == true else {
            return try requestRule(line).map { [$0] }
        }
        var rules: [Rule] = []
        for listeners in binds.grouped(by: \.destinationPort) {
            let port = listeners[0].destinationPort
            if port == nil {
                line.report("with `accept-proxy` or a range, backends get the port in Host, or else 80 or 443")
            }
            format.port = port ?? "{port}"
            guard let header = try HAProxyHeaderChange.parse(line, format),
                let rule = try rule(for: header, at: line)
            else { continue }
            rules.append(Rule(line, if: .all([.listeners(listeners), rule.condition]), rule.effect))
        }
        return rules
    }

    private func requestRule(_ line: Directive) throws(Unsupported) -> Rule? {
        if let header = try HAProxyHeaderChange.parse(line, format(for: line)) {
            return try rule(for: header, at: line)
        }
        let verb = line.name.removing(prefix: "http-request ") ?? line.name
        if PathChange.haproxyVerbs.contains(verb) || verb.isOne(of: "reqrep reqirep") {
            return try rule(for: PathChange.parse(haproxy: verb, line.wordsBeforeCondition), at: line)
        }
        if verb == "redirect" { return Rule(line, if: try condition(of: line), try redirect(line)) }
        if verb.isOne(of: "deny tarpit reject silent-drop") || line.argument(after: "status") == "429",
            let limit = try HAProxyRateLimit(line: line, rules: self).rule()
        {
            return limit
        }
        return Rule(line, if: try condition(of: line, guardsAccess: true), try reply(verb, line))
    }

    private func rule(for header: HAProxyHeaderChange, at line: Directive) throws(Unsupported) -> Rule? {
        if header.template?.contains("{requestId}") == true { HAProxyAddedHeaders.useOwnIDs(context.draft, at: line) }
        // The condition does not matter if the gateway sets the header itself.
        guard let edit = context.draft.requestHeaderEdit(header.change, header.name, header.template, from: line) else {
            return nil
        }
        let effect = Rule.Effect.edit { action in
            if Self.readsChangedValue(header.template ?? "", after: action) {
                line.fail("it copies what an earlier rule has changed, but placeholders give what the client sent")
            }
            edit(&action)
        }
        return Rule(line, if: try condition(of: line), effect)
    }

    private static func readsChangedValue(_ template: String, after action: Action) -> Bool {
        if template.contains("{path}"), action.pathChange != nil { return true }
        let pieces = template.split(separator: "{header}[", omittingEmptySubsequences: false)
        return pieces.dropFirst().contains { piece in
            let name = String(piece.prefix { $0 != "]" })
            return name == "host" ? action.settings["rewrite", "host"] != nil : action.requestHeaders.contains(name)
        }
    }

    private func rule(for change: PathChange, at line: Directive) throws(Unsupported) -> Rule? {
        guard change.prefix != change.replacement else {
            line.drop("it leaves the path as it is")
            return nil
        }
        change.reportUnchangedPaths(at: line)
        let effect = Rule.Effect.edit { action in
            if action.pathChange != nil {
                line.fail("a route changes the path only once; combine the changes in `rewrite`")
            }
            action.pathChange = change
        }
        return Rule(line, if: .all([try condition(of: line), change.condition]), effect)
    }
}
