/// The option that selects a backend's health check, and the `http-check` or `tcp-check` rules that belong to it.
struct HAProxyCheckRules {
    let option: Directive?
    private let rules: [Directive]

    private static let verbs: [String] = "connect send send-lf send-binary send-binary-lf expect".words

    init(_ proxy: ProxySection) {
        let option = proxy.option(
            "httpchk", "tcp-check", "mysql-check", "pgsql-check", "redis-check", "smtpchk", "ssl-hello-chk",
            "ldap-check", "spop-check", "external-check")
        self.option = option
        let families = ["option httpchk": "http-check", "option tcp-check": "tcp-check"]
        guard let option, let family = families[option.name] else {
            rules = []
            return
        }
        // A section with rules or an option of its own inherits no rules.
        let names = Self.verbs.map { "\(family) \($0)" }
        let owner = (proxy.inherited + [proxy.section]).last { !$0.all(names + [option.name]).isEmpty }
        rules = owner?.all(names) ?? []
    }

    func lines(_ verbs: String...) -> [Directive] {
        rules.filter { rule in verbs.contains { rule.name.hasSuffix(" \($0)") } }
    }
}

/// The comparison of an `expect` rule.
struct HAProxyExpectation {
    let isNegated: Bool
    let method: String
    let pattern: String

    init(_ rule: Directive) throws(Unsupported) {
        let methods = "status rstatus string rstring binary".words
        let needless = "min-recv comment ok-status error-status tout-status on-success on-error status-code".words
        var options = Keywords(rule.arguments, withValues: methods + needless)
        isNegated = options.has("!")
        guard let method = rule.arguments.first(where: methods.contains), let pattern = options.take(method) else {
            throw Unsupported(Note.healthCheck)
        }
        try options.requireNoOthers(than: needless)
        self.method = method
        self.pattern = pattern
    }

    /// Returns the value of `health.expect`.
    func content() throws(Unsupported) -> Setting {
        guard !isNegated else { throw Unsupported(Note.healthCheck) }
        switch method {
        case "string": return .text(pattern)
        case "rstring" where !pattern.contains(where: #"\^$.|?*+()[]{}"#.contains): return .text(pattern)
        case "binary": return ["hex": .text(pattern)]
        default: throw Unsupported(Note.healthCheck)
        }
    }
}
