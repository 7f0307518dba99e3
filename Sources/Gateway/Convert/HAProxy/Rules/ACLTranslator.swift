import HTTP
import Posix

/// Translates the conditions of one frontend or backend.
struct ACLTranslator {
    let proxy: ProxySection
    let binds: [HAProxyBinds.Listener]
    let context: HAProxyContext
    /// If false, hosts may be read in the way that people mean them, which gives simpler routes.
    let guardsAccess: Bool

    /// Returns the condition that follows `if` or `unless` in a rule.
    func condition(of rule: Directive) throws(Unsupported) -> Condition {
        var rest = rule.arguments.dropFirst(rule.wordsBeforeCondition.count)
        guard let keyword = rest.popFirst() else { return .always }
        var (alternatives, isNegated): ([[Condition]], Bool) = ([[]], false)
        while let word = rest.popFirst() {
            let name = String(word.drop { $0 == "!" })
            if (word.count - name.count) % 2 == 1 { isNegated.toggle() }
            if name == "or" || name == "||" { alternatives.append([]) }
            if ["", "or", "||"].contains(name) { continue }
            let inline = rest.prefix { $0 != "}" }
            let term = name == "{" ? try test(Array(inline), at: rule) : try named(name)
            if name == "{" { rest = rest.dropFirst(inline.count + 1) }
            alternatives[alternatives.count - 1].append(isNegated ? .not(term) : term)
            isNegated = false
        }
        let condition = Condition.any(alternatives.map(Condition.all))
        return keyword == "if" ? condition : .not(condition)
    }

    private func named(_ name: String) throws(Unsupported) -> Condition {
        var alternatives: [Condition] = []
        for line in (proxy.inherited + [proxy.section]).flatMap({ $0.all("acl", withValue: name) }) {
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
        if name == "TRUE" || name == "FALSE" { return name == "TRUE" ? .always : .not(.always) }
        throw Unsupported("the ACL \(printable(name)) is not defined, or has no equivalent")
    }

    private func test(_ words: [String], at source: Directive) throws(Unsupported) -> Condition {
        let sample = try Sample(words, at: source.line, context.draft.reader)
        let (values, name) = (sample.values, sample.argument.lowercased())
        let isPlain = sample.converters.isEmpty && sample.method.isOne(of: "str ip")
        switch sample.fetch.replacing("req_", with: "req.") {
        case "ssl_fc" where values.isEmpty: return .test(.listeners(Set(binds.filter(\.hasTLS).map(\.name))))
        case "dst_port" where (values + binds.map(\.port)).allSatisfy({ Int($0) != nil }):
            return .test(.listeners(Set(binds.filter { values.contains($0.port) }.map(\.name))))
        case "src" where isPlain: return .clients(try values.map(IPNetwork.init(lenient:)))
        case "method" where isPlain: return .methods(Set(values.map { $0.uppercased() }))
        case "http_auth", "http_auth_group": return .test(.group(try context.group(values, in: sample.argument)))
        case "req.ssl_hello_type" where !guardsAccess: return .always
        case "req.ssl_sni" where !proxy.isHTTP, "ssl_fc_sni" where proxy.isHTTP && !guardsAccess:
            return try host(sample)
        case "path": return try path(sample)
        case "url" where sample.method == "beg" && !values.contains { $0.contains("?") }: return try path(sample)
        case "hdr", "req.hdr", "req.fhdr":
            if name == "host" { return try host(sample) }
            guard !name.hasPrefix("x-forwarded-"), !name.isOne(of: "x-real-ip forwarded") else {
                throw Unsupported("the gateway replaces this header; set `clients.trustedProxies`, and write a `match`")
            }
            let isList = sample.fetch != "req.fhdr" && (guardsAccess || name == "connection")
            return try field(Field(kind: .headers, name: name), sample, isList: isList, at: source)
        case "cook", "req.cook": return try field(Field(kind: .cookies, name: sample.argument), sample, at: source)
        case "urlp", "url_param": return try field(Field(kind: .query, name: sample.argument), sample, at: source)
        default: throw Unsupported("no route has this test of `\(printable(sample.fetch))`; see docs/traffic/routes.md")
        }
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
            return .hosts(names.map { $0.removing(prefix: ".") ?? $0 }.flatMap { [$0, "*.\($0)"] })
        }
        // Unlike Host, this header can be matched, and the gateway gives it the same value.
        sample.ignoresCase = true
        return try patterns(sample, of: Field(kind: .headers, name: "x-forwarded-host"), isList: false)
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
