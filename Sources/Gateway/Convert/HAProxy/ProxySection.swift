/// A frontend or a backend, together with the `global` and `defaults` sections that apply to it.
struct ProxySection {
    let section: Directive
    /// The most distant comes first.
    let inherited: [Directive]

    var name: String { section.value }
    var isHTTP: Bool { last("mode")?.used().value == "http" }
    var servers: [Directive] { section.all("server", "server-template") }

    /// The lines that choose a backend, in their order. A `listen` section is its own default.
    var backendChoices: [Directive] {
        let rules = section.all("use_backend")
        if let fallback = last("default_backend") { return rules + [fallback] }
        return section.name == "listen" ? rules + [section] : rules
    }

    /// The option that closes a server's connection after each response.
    var closingOption: Directive? {
        let mode = option("http-keep-alive", "http-server-close", "httpclose", "forceclose")
        return mode?.name == "option http-keep-alive" ? nil : mode
    }

    func all(_ names: [String]) -> [Directive] { (inherited + [section]).flatMap { $0.all(names) } }
    func last(_ names: String...) -> Directive? { all(names).last }

    /// Of options that replace each other, returns the one that is in force.
    func option(_ names: String...) -> Directive? {
        var current: Directive?
        for line in all(names.flatMap { ["option \($0)", "no option \($0)"] }) {
            if line.name.hasPrefix("option") {
                current = line
            } else if line.name.removing(prefix: "no ") == current?.name {
                current = nil
            }
        }
        return current
    }

    func timeoutLine(_ name: String) -> Directive? {
        let oldNames = ["connect": "contimeout", "client": "clitimeout", "server": "srvtimeout"]
        return last("timeout \(name)", oldNames[name] ?? "")
    }

    func timeout(_ name: String) -> Milliseconds? { timeoutLine(name)?.used().haproxyDuration }

    /// Resolves the path of a certificate against `crt-base` or `ca-base`.
    func path(_ path: String, base: String) -> String {
        path.hasPrefix("/") ? path : last(base).map { "\($0.used().value.withoutFinalSlash)/\(path)" } ?? path
    }

    /// Returns where a file is that HAProxy opens after it has entered its `chroot`.
    func pathOutsideChroot(_ path: String) -> String {
        guard path.hasPrefix("/"), let root = last("chroot") else { return path }
        return root.used().value.withoutFinalSlash + path
    }
}

extension Directive {
    var hasCondition: Bool { wordsBeforeCondition.count < arguments.count }

    /// The value of a timeout. Old versions read only the start of a unit such as `min`.
    var haproxyDuration: Milliseconds? {
        let text = value.replacing("min", with: "m").replacing("sec", with: "s")
        if let duration = try? Milliseconds(text, unit: "ms") { return duration }
        fail("this is not a duration; write a number with a unit such as `s`")
        return nil
    }
}
