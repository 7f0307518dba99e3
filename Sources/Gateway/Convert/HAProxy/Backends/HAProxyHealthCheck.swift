import Posix

/// Translates the kind of health check that a backend has.
struct HAProxyHealthCheck {
    let proxy: ProxySection
    let draft: Draft

    var kind: Members {
        let rules = HAProxyCheckRules(proxy)
        guard let option = rules.option?.used() else { return [:] }
        let user = option.argument(after: "user").map(Setting.text)
        switch option.name {
        case "option httpchk":
            proxy.last("http-check disable-on-404")?.report("a server that answers 404 also loses its sticky clients")
            proxy.last("http-check send-state")?.report("checks have no X-Haproxy-Server-State header")
            return HAProxyHTTPCheck(option: option, rules: rules, draft: draft).members
        case "option tcp-check": return ["send": request(of: rules), "expect": reply(of: rules)]
        case "option mysql-check" where user != nil: return ["type": "mysql", "user": user]
        case "option pgsql-check": return ["type": "postgresql", "user": user]
        case "option redis-check": return ["send": "PING\r\n", "expect": "+PONG"]
        case "option external-check": return program(for: option)
        case "option smtpchk":
            option.report("the check waits for the greeting, but sends no HELO")
            return ["expect": "220"]
        default:
            option.report("the check only connects; for others, see docs/traffic/health-checks.md")
            return [:]
        }
    }

    /// The gateway sends everything at once, which fits the usual dialogue that finds the primary of Redis.
    private func request(of rules: HAProxyCheckRules) -> Setting? {
        for rule in rules.lines("send-lf", "send-binary-lf") { rule.fail(Note.healthCheck) }
        let sends = rules.lines("send", "send-binary")
        guard let first = sends.first else { return nil }
        if rules.lines("send", "send-binary", "expect").first !== first {
            first.report("the check sends without waiting for the greeting, which some servers refuse")
        }
        for rule in sends where rule.name != first.name { rule.fail(Note.healthCheck) }
        let text = sends.map { $0.used().value }.joined()
        if let login = sends.first(where: { Setup.isSensitive($0.value) || $0.value.lowercased().contains("login") }) {
            login.report("it may hold a password, so all that the check sends becomes one secret, with its line ends")
            return .secret(name: draft.setup.secret(text, named: "\(proxy.name)-check", from: login))
        }
        return first.name == "tcp-check send" ? .text(text) : ["hex": .text(text)]
    }

    /// The gateway expects one reply, so all others have to be mere acknowledgements.
    private func reply(of rules: HAProxyCheckRules) -> Setting? {
        let lines = rules.lines("expect")
        let replies = lines.converted { try HAProxyExpectation($0).content() }
        let decisive = replies.filter { $0 != "+OK" && $0 != "+PONG" }
        if decisive.count > 1 { lines.last?.fail(Note.healthCheck) }
        return decisive.first ?? replies.first { $0 == "+PONG" } ?? replies.first
    }

    /// The gateway passes other arguments than HAProxy, so a script stands between it and the command.
    private func program(for option: Directive) -> Members {
        let lines = proxy.all(["external-check"])
        guard let line = lines.last(where: { $0.value == "command" }), let command = line.argument(after: "command")
        else {
            option.fail("it has no `external-check command`")
            return [:]
        }
        line.report(
            "every node needs this program, and runs it in gwnode's sandbox; of HAProxy's variables, it gets only "
                + "HAPROXY_PROXY_NAME, HAPROXY_SERVER_ADDR and HAPROXY_SERVER_PORT")
        var script = ["export HAPROXY_PROXY_NAME=\(shellQuoted(proxy.name))"]
        script.append(#"export HAPROXY_SERVER_ADDR="$1" HAPROXY_SERVER_PORT="$2""#)
        if let path = lines.last(where: { $0.value == "path" })?.used().argument(after: "path") {
            script.append("export PATH=\(shellQuoted(path))")
        }
        script.append(#"exec \#(shellQuoted(proxy.pathOutsideChroot(command))) NOT_USED NOT_USED "$1" "$2""#)
        let name = draft.setup.name(for: "external-check \(proxy.name)", like: proxy.name)
        let path = draft.setup.script("check-\(name)", script)
        draft.setup.nodeSettings["checks", name] = ["path": path]
        return ["type": "program", "name": .text(name)]
    }
}
