/// A frontend or a backend, together with the `global` and `defaults` sections that apply to it.
struct ProxySection {
    let section: Directive
    /// The most distant comes first.
    let inherited: [Directive]

    var name: String { section.value }
    var isHTTP: Bool { last("mode")?.used().value == "http" }

    func all(_ names: [String]) -> [Directive] { (inherited + [section]).flatMap { $0.all(names) } }
    func last(_ names: String...) -> Directive? { all(names).last }

    func timeout(_ name: String) -> Milliseconds? {
        let oldNames = ["connect": "contimeout", "client": "clitimeout", "server": "srvtimeout"]
        return last("timeout \(name)", oldNames[name] ?? "")?.duration(unit: "ms")
    }

    /// Resolves the path of a certificate against `crt-base` or `ca-base`.
    func path(_ path: String, base: String) -> String {
        path.hasPrefix("/") ? path : last(base).map { "\($0.used().value.withoutFinalSlash)/\(path)" } ?? path
    }
}
