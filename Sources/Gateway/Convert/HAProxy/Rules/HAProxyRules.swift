/// Translates the rules of one frontend or backend, in the order in which HAProxy runs them.
struct HAProxyRules {
    let proxy: ProxySection
    let binds: [HAProxyBinds.Listener]
    let context: HAProxyContext

    private static let headerVerbs = ["set-header", "add-header", "del-header"]
    private static let requestVerbs =
        headerVerbs
        + "allow deny reject tarpit silent-drop auth redirect return set-path replace-path use-service".words

    func condition(of line: Directive, guardsAccess: Bool = false) throws(Unsupported) -> Condition {
        let translator = ACLTranslator(proxy: proxy, binds: binds, context: context, guardsAccess: guardsAccess)
        let condition = try translator.condition(of: line)
        // HAProxy tests every occurrence of a field, and a route only the first.
        let refuses = line.name != "http-request allow" && line.value != "accept"
        for case .field(let field, _) in guardsAccess ? condition.tests(toBe: refuses) : []
        where field.name != "x-forwarded-host" {
            guard field.kind == .headers else {
                throw Unsupported("a client could hide the value behind another of the same name; decide on a `match`")
            }
            line.report("if a client repeats the header, only the first is tested")
        }
        return condition
    }

    /// The rules for connections, followed by `next`.
    func connectionRules(before next: [Rule]) -> [Rule] {
        ["content", "session", "connection"].reduce(next) { next, phase in
            let lines = proxy.all(["tcp-request \(phase)"]).filter { $0.value.isOne(of: "accept reject silent-drop") }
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
        let filters = proxy.all(["reqadd", "reqdel", "reqidel", "reqrep", "reqirep"]).converted(requestRule)
        let forwardFor = proxy.all(["option forwardfor"]).suffix(1).converted { line in
            let edit = line.argument(after: "header").flatMap {
                context.draft.requestHeaderEdit(.set, $0, "{client}", from: line)
            }
            return edit.map { Rule(line, .edit($0)) }
        }
        let later = filters + statisticsRule + proxy.all(["redirect"]).converted(requestRule) + forwardFor + next
        let monitor = proxy.last("monitor-uri").map {
            [Rule($0.used(), if: .path($0.value, isExact: true), .respond(200))]
        }
        let rules = (proxy.all(["block"]) + proxy.all(Self.requestVerbs.map { "http-request \($0)" })).converted {
            guard $0.name == "http-request allow" else { return try requestRule($0) }
            return Rule($0, if: try condition(of: $0, guardsAccess: true), .jump(later))
        }
        return connectionRules(before: (monitor ?? []) + rules + later)
    }

    /// These apply to the responses of backends only, so they come last.
    var responseRules: [Rule] {
        let names = Self.headerVerbs.flatMap { ["http-response \($0)", "http-after-response \($0)"] }
        return proxy.all(names + ["rspadd", "rspdel", "rspidel"]).compactMap { line in
            guard let condition = try? condition(of: line), condition.tests.allSatisfy(\.isAboutListeners),
                let (change, name, value) = try? Self.headerChange(line), let value, Setup.isPublic(name, value)
            else { return nil }
            return Rule(line.used(), if: condition, .edit { $0.responseHeaders.apply(change, name, .text(value)) })
        }
    }

    /// The page is gone, but its path must not become open if it had a password.
    private var statisticsRule: [Rule] {
        let parts = (proxy.last("stats uri")?.value ?? "/haproxy?stats").split(separator: "?").map(String.init)
        guard let line = proxy.last("stats auth", "stats http-request"), let path = parts.first else { return [] }
        let query = parts.dropFirst().map { Condition.test(.field(Field(kind: .query, name: $0), .present)) }
        return [Rule(line, if: .all([.path(path, isExact: !query.isEmpty)] + query), .respond(404))]
    }

    private func requestRule(_ line: Directive) throws(Unsupported) -> Rule? {
        let verb = line.name.removing(prefix: "http-request ") ?? line.name
        if let (change, name, value) = try Self.headerChange(line) {
            // The condition does not matter if the gateway sets the header itself.
            guard let edit = context.draft.requestHeaderEdit(change, name, value, from: line) else { return nil }
            return Rule(line, if: try condition(of: line), .edit(edit))
        }
        guard verb.isOne(of: "set-path replace-path reqrep reqirep") else {
            return Rule(line, if: try condition(of: line, guardsAccess: verb != "redirect"), try response(verb, line))
        }
        let change = try Self.pathChange(verb, line.wordsBeforeCondition)
        let effect = Rule.Effect.edit {
            if $0.pathChange != nil {
                line.fail("a route changes the path only once; combine the changes in `rewrite`")
            }
            ($0.pathChange, $0.settings["rewrite", "locations"]) = (change, false)
        }
        return Rule(line, if: .all([try condition(of: line), change.condition]), effect)
    }

    private static func headerChange(_ line: Directive) throws(Unsupported) -> (HeaderChanges.Change, String, String?)?
    {
        let (words, first) = (line.wordsBeforeCondition, line.value)
        switch line.name.words.last {
        case "set-header" where words.count == 2: return (.set, first, template(words[1]))
        case "add-header" where words.count == 2: return (.add, first, template(words[1]))
        case "del-header" where words.count == 1: return (.remove, first, "")
        case "del-header" where words.dropFirst() == ["-m", "beg"]: return (.remove, first + "*", "")
        case "set-header", "add-header", "del-header": throw .arguments
        case "reqadd", "rspadd":
            let name = first.prefix { $0 != ":" }
            return (.add, String(name), literalTemplate(first.dropFirst(name.count + 1).drop { $0 == " " }))
        case "reqdel", "reqidel", "rspdel", "rspidel":
            let name = first.dropFirst().prefix { $0.isLetter || $0.isNumber || $0 == "-" }
            guard first.hasPrefix("^"), [":", ":.*", ": .*"].contains(first.dropFirst(name.count + 1)) else {
                throw .arguments
            }
            return (.remove, String(name), "")
        default: return nil
        }
    }

    private static func pathChange(_ verb: String, _ words: [String]) throws(Unsupported) -> PathChange {
        guard words.count == (verb == "set-path" ? 1 : 2) else { throw .arguments }
        if verb == "set-path" {
            let prefix = words[0].removing(suffix: "%[path]")
            guard !(prefix ?? words[0]).contains("%") else { throw .rewrite }
            return try PathChange(prefix: prefix == nil ? nil : "", replacement: prefix ?? words[0])
        }
        // The expression of `reqrep` covers the request line, so its first group is the method.
        let isLine = verb != "replace-path"
        guard
            let source = isLine
                ? words[0].removing(prefix: "^([^ :]*) ") ?? words[0].removing(prefix: "^([^ ]*) ") : words[0],
            let (prefix, group) = try PathChange.capture(in: source, isDecoded: false),
            let new = words[1].removing(prefix: isLine ? "\\1 " : "")?.removing(
                suffix: "\\\(group + (isLine ? 1 : 0))"),
            !new.contains(where: "\\%".contains)
        else { throw .rewrite }
        return try PathChange(prefix: prefix, replacement: new)
    }

    private func response(_ verb: String, _ line: Directive) throws(Unsupported) -> Rule.Effect {
        if verb == "auth" { return .respond(401) }
        if verb == "use-service", line.value == "prometheus-exporter" {
            line.report(Note.statistics)
            return .respond(404)
        }
        let valued = "location prefix scheme code deny_status status content-type string file set-cookie clear-cookie"
        var options = Keywords(line.wordsBeforeCondition, withValues: valued.words)
        var settings = Members()
        if verb == "redirect" {
            let rest = options.has("drop-query") ? "{path}" : "{path}{query}"
            let prefix =
                options.take("scheme").map { "\($0)://{host}" } ?? options.take("prefix").flatMap(Self.template)
            let target = options.take("location").flatMap(Self.template) ?? prefix.map { $0.withoutFinalSlash + rest }
            guard let target else { throw .placeholder }
            settings["redirect"] = ["to": .text(target), "status": .number(try options.number("code") ?? 302)]
        } else {
            let given = [try options.number("deny_status"), try options.number("status")].compactMap(\.self)
            let status = given.first ?? (verb == "return" ? 200 : 403)
            let (body, type) = (options.take("string").map { literalTemplate($0) }, options.take("content-type"))
            settings["respond"] = [
                "status": .number(status), "body": body.map(Setting.text), "type": type.map(Setting.text),
            ]
        }
        try options.requireNoOthers()
        return .finish(with: settings)
    }

    /// Translates a log format. Returns nil if it has a variable for which there is no placeholder.
    private static func template(_ format: String) -> String? {
        let placeholders = [
            "[src]": "{client}", "ci": "{client}", "[dst_port]": "{port}", "[path]": "{path}", "[hdr(host)]": "{host}",
            "[req.hdr(host)]": "{host}", "[capture.req.uri]": "{path}{query}", "[pathq]": "{path}{query}", "%": "%",
        ]
        return replacingVariables(in: format, startingWith: "%") { rest in
            placeholders.first { rest.lowercased().hasPrefix($0.key) }.map { ($0.value, $0.key.count) }
        }
    }
}
