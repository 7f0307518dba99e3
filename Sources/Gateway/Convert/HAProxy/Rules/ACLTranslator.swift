import HTTP
import Posix

/// Translates the condition of one rule.
struct ACLTranslator {
    let rule: Directive
    let proxy: ProxySection
    let binds: [HAProxyBinds.Listener]
    let context: HAProxyContext
    /// If false, hosts may be read in the way that people mean them, which gives simpler routes.
    let guardsAccess: Bool

    /// HAProxy splits any header at commas, but only these are usually lists.
    private static let listHeaders: [String] =
        "accept accept-encoding accept-language cache-control connection sec-websocket-protocol via".words

    func condition() throws(Unsupported) -> Condition {
        let expression = ACLExpression(of: rule)
        let condition = Condition.any(try expression.alternatives.map(all))
        return expression.isNegated ? .not(condition) : condition
    }

    func all(_ terms: [ACLExpression.Term]) throws(Unsupported) -> Condition {
        // Only a ClientHello has a server name, so a test for one adds nothing to a test of the name.
        let testsServerName = terms.contains { requires("ssl_sni", $0) }
        var conditions: [Condition] = []
        for term in terms where !(testsServerName && requires("ssl_hello_type", term)) {
            let condition =
                switch term.acl {
                case .named(let name): try named(name)
                case .inline(let words): try test(words, at: rule)
                }
            conditions.append(term.isNegated ? .not(condition) : condition)
        }
        return .all(conditions)
    }

    private func requires(_ fetch: String, _ term: ACLExpression.Term) -> Bool {
        let samples: [String] =
            switch term.acl {
            case .named(let name): proxy.acls(named: name).flatMap { $0.arguments.dropFirst().prefix(1) }
            case .inline(let words): Array(words.prefix(1))
            }
        return !term.isNegated && !samples.isEmpty && samples.allSatisfy { $0.contains(fetch) }
    }

    private func named(_ name: String) throws(Unsupported) -> Condition {
        var alternatives: [Condition] = []
        for line in proxy.acls(named: name) {
            do throws(Unsupported) {
                alternatives.append(try test(Array(line.used().arguments.dropFirst()), at: line))
            } catch {
                line.report(error.description)
                throw Unsupported("the ACL in line \(line.line.number) is not converted: \(error)")
            }
        }
        if !alternatives.isEmpty { return .any(alternatives) }
        if let verb = name.removing(prefix: "METH_") { return .methods(verb == "GET" ? ["GET", "HEAD"] : [verb]) }
        if name == "LOCALHOST" { return .clients(try ["127.0.0.0/8", "::1"].map(IPNetwork.init(lenient:))) }
        if name == "HTTP", proxy.isHTTP { return .always }
        if name == "TRUE" || name == "FALSE" { return name == "TRUE" ? .always : .not(.always) }
        throw Unsupported("the ACL \(printable(name)) is not defined, or has no equivalent")
    }

    private func test(_ words: [String], at source: Directive) throws(Unsupported) -> Condition {
        let expanded = words.prefix(1).map { proxy.expandingVariable(in: $0, for: rule) } + words.dropFirst()
        let sample = try Sample(expanded, at: source.line, context.draft.reader)
        let (values, name) = (sample.values, sample.argument.lowercased())
        let isPlain = sample.converters.isEmpty && sample.method.isOne(of: "str ip")
        switch sample.fetch.replacing("req_", with: "req.") {
        case "always_true": return .always
        case "always_false": return .not(.always)
        case "ssl_fc" where values.isEmpty && sample.converters.isEmpty: return .listeners(binds.filter(\.hasTLS))
        case "ssl_fc" where values.isEmpty && sample.converters == ["not"]:
            return .listeners(binds.filter { !$0.hasTLS })
        case "dst_port" where (values.drop { $0 == "eq" } + binds.map(\.port)).allSatisfy({ Int($0) != nil }):
            if binds.contains(where: \.acceptsProxy) {
                throw Unsupported("routes cannot test the port in a PROXY header; give each port a listener")
            }
            return .listeners(binds.filter { values.contains($0.port) })
        case "src" where isPlain: return .clients(try values.map(IPNetwork.init(lenient:)))
        case "method" where isPlain: return .methods(Set(values.map { $0.uppercased() }))
        case "http_auth", "http_auth_group": return .test(.group(try context.group(values, in: sample.argument)))
        case "req.ssl_hello_type":
            throw Unsupported("a listener tells TLS from other protocols only by server names; see docs/traffic/tcp.md")
        case "req.ssl_sni" where binds.allSatisfy({ !$0.isHTTP && !$0.hasTLS }): return try host(sample)
        case "ssl_fc_sni" where proxy.isHTTP && !guardsAccess:
            source.report("routes test Host instead, which differs if a CDN or a client sends another server name")
            return try host(sample)
        case "path": return try path(sample)
        case "url" where sample.method == "beg" && !values.contains { $0.contains("?") }: return try path(sample)
        case "hdr", "req.hdr", "req.fhdr":
            if name == "host" { return try hostHeader(sample) }
            let isList = sample.fetch != "req.fhdr" && (guardsAccess || Self.listHeaders.contains(name))
            return try field(header(name), sample, isList: isList, at: source)
        case "hdr_cnt", "req.hdr_cnt":
            let isPresent = Condition.test(.field(try header(name), .present))
            if values.joined().isOne(of: "0 eq0 lt1") { return .not(isPresent) }
            guard values.joined().isOne(of: "gt0 ge1") else { throw .match }
            return isPresent
        case "nbsrv", "srv_is_up":
            throw Unsupported("routes do not depend on health; list the other servers as backups, or see `errors`")
        case let fetch where fetch.hasPrefix("sc") || fetch.hasPrefix("src_"):
            throw Unsupported(
                "of stick tables, only a refusal by `http_req_rate` is converted; see `rateLimits` and "
                    + "`clients.limits.connectionsPerAddress`")
        case "cook", "req.cook": return try field(Field(kind: .cookies, name: sample.argument), sample, at: source)
        case "urlp", "url_param": return try field(Field(kind: .query, name: sample.argument), sample, at: source)
        default: throw Unsupported("no route has this test of `\(printable(sample.fetch))`; see docs/traffic/routes.md")
        }
    }

    private func header(_ name: String) throws(Unsupported) -> Field {
        guard !name.hasPrefix("x-forwarded-"), !name.isOne(of: "x-real-ip forwarded") else {
            throw Unsupported("the gateway replaces this header; set `clients.trustedProxies`, and write a `match`")
        }
        return Field(kind: .headers, name: name)
    }

    /// Routes ignore the port in Host, so the listener has to tell `example.org:8080` from `example.org:8081`.
    private func hostHeader(_ sample: Sample) throws(Unsupported) -> Condition {
        guard binds.allSatisfy(\.isHTTP) else {
            throw Unsupported("a TCP listener cannot read Host; use `mode http`, or choose by `req.ssl_sni`")
        }
        let endpoints = sample.values.map { Endpoint($0) }
        let bareHosts = endpoints.filter { ($0.port ?? "").isEmpty }.map(\.host)
        let distinctPorts = binds.count > 1 && sample.method == "str" ? binds.map(\.port) : []
        if sample.method != "reg",
            endpoints.contains(where: { !bareHosts.contains($0.host) && !distinctPorts.contains($0.port ?? "") })
        {
            rule.report("routes ignore the port in Host, so rules that differ only in it need a listener for each port")
        }
        guard sample.method == "str", sample.converters.isEmpty, binds.count > 1 else { return try host(sample) }
        var conditions: [Condition] = []
        var others = sample
        others.values = []
        for value in sample.values {
            let endpoint = Endpoint(value.lowercased())
            let listeners = binds.filter { $0.port == endpoint.port }
            // Any listener accepts such a Host, so an access rule must hold on all of them.
            if guardsAccess || listeners.isEmpty || sample.values.contains(endpoint.host) {
                others.values.append(value)
            } else {
                conditions.append(.all([.listeners(listeners), .hosts([endpoint.host])]))
            }
        }
        return .any(conditions + [try host(others)])
    }

    private func path(_ sample: Sample) throws(Unsupported) -> Condition {
        if sample.values.contains(where: { $0.contains("//") || $0.contains("%") || $0.contains("/../") }) {
            throw Unsupported("routes see the normalized path, not this spelling; see docs/traffic/routes.md")
        }
        guard sample.method.isOne(of: "str beg"), sample.converters.isEmpty else {
            return .any(
                try sample.expressions(delimiters: "/", isPath: true).map { one throws(Unsupported) in
                    try one.pathCondition()
                })
        }
        let paths = sample.values.filter { $0.hasPrefix("/") }.map(PathLiteral.encoding)
        return .any(paths.map { .path($0, isExact: sample.method == "str", ignoresCase: sample.ignoresCase) })
    }

    private func host(_ sample: Sample) throws(Unsupported) -> Condition {
        var sample = sample
        // The gateway ignores the port anyway.
        sample.converters.removeAll {
            ["field(1,:", "word(1,:", "regsub(:", "host_only"].contains(where: $0.hasPrefix)
        }
        guard sample.converters.isEmpty else { throw .match }
        let names = sample.values.map { Endpoint($0.lowercased()).host }
        if sample.method == "str" { return .hosts(names.filter { !$0.contains("*") }) }
        if sample.method == "end", names.allSatisfy({ $0.hasPrefix(".") }) { return .hosts(names.map { "*\($0)" }) }
        if !guardsAccess, sample.method.isOne(of: "end dom"), names.allSatisfy({ $0.dropFirst().contains(".") }) {
            return domains(names, areSuffixes: sample.method == "end")
        }
        sample.ignoresCase = true
        // A route's host ignores the port, so a rule that guards the route must too.
        sample.ignoresPort = sample.method.isOne(of: "end reg")
        if sample.method == "end" { sample.values = names }
        return try patterns(sample, of: Field(kind: .headers, name: "host"), isList: false)
    }

    /// Expressions would be exact, but a route cannot combine two of them, and a TCP listener has none.
    private func domains(_ names: [String], areSuffixes: Bool) -> Condition {
        let lost = areSuffixes ? "my-NAME" : "NAME.example.org"
        rule.report(
            "its test of the host now takes only NAME and *.NAME, no longer \(lost); if you serve such hosts, add them "
                + "to the ACL in full, and convert again")
        var hosts: [String] = []
        for name in names {
            let domain = name.removing(prefix: ".") ?? name
            if !areSuffixes || domain == name { hosts.append(domain) }
            hosts.append("*.\(domain)")
        }
        return .hosts(hosts)
    }

    private func field(_ field: Field, _ sample: Sample, isList: Bool = false, at source: Directive) throws(Unsupported)
        -> Condition
    {
        guard sample.converters.isEmpty, !field.name.isEmpty, !field.name.contains(",") else { throw .match }
        if sample.method == "found" { return .test(.field(field, .present)) }
        if Setup.isSensitive(field.name),
            field.name != "cookie" || sample.method == "str" || sample.values.contains(where: Setup.isSensitive)
        {
            guard sample.method == "str" else { throw Unsupported("the value may be a password; write a `match`") }
            let secrets = sample.values.map { context.draft.setup.secret($0, named: field.name, from: source) }
            return .any(secrets.map { .test(.field(field, .secret(name: $0))) })
        }
        guard sample.method == "str", !sample.ignoresCase, !isList else {
            return try patterns(sample, of: field, isList: isList)
        }
        return .any(sample.values.map { .test(.field(field, .equal($0))) })
    }

    private func patterns(_ sample: Sample, of field: Field, isList: Bool) throws(Unsupported) -> Condition {
        var patterns: [Pattern] = []
        for expression in try sample.expressions(delimiters: "/?.:", isList: isList) {
            patterns += try expression.patterns()
        }
        return .any(patterns.map { .test(.field(field, .pattern($0))) })
    }
}
