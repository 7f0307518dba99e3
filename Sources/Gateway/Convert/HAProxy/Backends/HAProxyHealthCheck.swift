import HTTP

/// Translates the kind of health check that a backend has.
struct HAProxyHealthCheck {
    let proxy: ProxySection
    let draft: Draft

    var kind: Members {
        let kinds = "httpchk tcp-check mysql-check pgsql-check redis-check".words.map { "option \($0)" }
        guard let line = proxy.all(kinds).last?.used() else { return [:] }
        let user = line.argument(after: "user").map(Setting.text)
        switch line.name {
        case "option httpchk": return http(line)
        case "option mysql-check": return ["type": "mysql", "user": user]
        case "option pgsql-check": return ["type": "postgresql", "user": user]
        case "option redis-check": return ["send": "PING\r\n", "expect": "+PONG"]
        default: return sendAndExpect()
        }
    }

    private func http(_ line: Directive) -> Members {
        let words = line.arguments.prefix(2).prefix { !$0.hasPrefix("HTTP/") }
        var (method, path, source) = (words.count == 2 ? words[0] : "OPTIONS", words.last ?? "/", line)
        // An old spelling puts headers after the version.
        var headers = line.arguments.dropFirst(words.count).joined(separator: " ").split(whereSeparator: \.isNewline)
            .dropFirst().map { $0.split(separator: ":", maxSplits: 1).map { String($0.drop { $0 == " " }) } }
        if let connect = proxy.last("http-check connect"), ["", "default"].contains(connect.arguments.joined()) {
            connect.used()
        }
        if let send = proxy.last("http-check send")?.used() {
            (method, path, source) = (send.argument(after: "meth") ?? method, send.argument(after: "uri") ?? path, send)
            let starts = send.arguments.indices.filter { send.arguments[$0] == "hdr" }
            headers += starts.map { Array(send.arguments[$0...].dropFirst().prefix(2)) }
            if send.argument(after: "body") != nil { send.fail(Note.healthCheck) }
        }
        if Setup.isSensitive(String(path.drop { $0 != "?" })) {
            path = String(path.prefix { $0 != "?" })
            source.fail("the query may hold a password, so it is not copied; add it to `health.path`")
        }
        var check: Members = ["type": "http", "method": method == "GET" ? nil : .text(method), "path": .text(path)]
        for header in headers where header.count == 2 && header[0].lowercased() != "connection" {
            let value = draft.setup.hidingSecret(header[1], named: header[0], from: source)
            if header[0].lowercased() == "host" { check["host"] = value } else { check["headers", header[0]] = value }
        }
        return proxy.all(["http-check expect"]).converted(expectation).reduce(check, +)
    }

    private func expectation(_ line: Directive) throws(Unsupported) -> Members {
        let isNegated = line.value == "!"
        if let text = line.argument(after: "string"), !isNegated { return ["expect": .text(text)] }
        let ranges = line.argument(after: "status")?.split(separator: ",").map {
            $0.split(separator: "-").compactMap { Int($0) }
        }
        let patterns = try line.argument(after: "rstatus").map { text throws(Unsupported) in
            try SearchExpression(text).patterns()
        }
        guard ranges != nil || patterns != nil else { throw Unsupported(Note.healthCheck) }
        let statuses = (200...599).filter { status in
            let isListed = ranges?.contains { $0.first ?? .max <= status && status <= $0.last ?? 0 }
            return (isListed ?? patterns?.contains { $0.automaton.matches("\(status)") }) != isNegated
        }
        let firsts = statuses.filter { !statuses.contains($0 - 1) }
        let texts = zip(firsts, statuses.filter { !statuses.contains($0 + 1) }).map {
            $0 == $1 ? "\($0)" : "\($0)-\($1)"
        }
        return ["statuses": .texts(texts)]
    }

    /// The gateway sends once and expects once, which fits the usual dialogue that finds the primary of Redis.
    private func sendAndExpect() -> Members {
        let (sends, expects) = (proxy.all(["tcp-check send"]), proxy.all(["tcp-check expect"]))
        if let connect = proxy.all(["tcp-check connect"]).first, connect.arguments.isEmpty { connect.used() }
        let telling = expects.filter { $0.argument(after: "string")?.isOne(of: "+OK +PONG") != true }
        let expected = (telling.first ?? expects.first).flatMap {
            $0.value == "string" ? $0.argument(after: "string") : nil
        }
        if expected != nil, telling.count <= 1 { for line in expects { line.used() } }
        let text = sends.map { $0.used().value }.joined()
        let login = sends.first { Setup.isSensitive($0.value) || $0.value.lowercased().contains("login") }
        login?.report("it may hold a password, so all that the check sends becomes a secret")
        let secret = login.map {
            Setting.secret(name: draft.setup.secret(text, named: "\(proxy.name)-check", from: $0))
        }
        return ["send": secret ?? (text.isEmpty ? nil : .text(text)), "expect": expected.map(Setting.text)]
    }
}
