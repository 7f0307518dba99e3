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

/// The keywords of a `bind` or `server` line, or of a rule. Those that nobody takes make the line unconverted.
struct Keywords {
    private var values: [String: [String]] = [:]

    init(_ words: some Collection<String>, withValues valued: [String]) {
        var rest = words[...]
        while let word = rest.popFirst() {
            if let negated = word == "enabled" ? "disabled" : word.removing(prefix: "no-"),
                values.removeValue(forKey: negated) != nil
            {
                continue
            }
            values[word, default: []].append(valued.contains(word) ? rest.popFirst() ?? "" : "")
        }
    }

    mutating func takeAll(_ keyword: String) -> [String] { values.removeValue(forKey: keyword) ?? [] }
    mutating func take(_ keyword: String) -> String? { takeAll(keyword).last }
    mutating func has(_ keyword: String) -> Bool { take(keyword) != nil }
    mutating func number(_ keyword: String) throws(Unsupported) -> Int? { try take(keyword).map(Int.init(word:)) }

    func requireNoOthers(than needless: [String] = []) throws(Unsupported) {
        let others = values.keys.filter { !needless.contains($0) && !$0.hasPrefix("no-") && !$0.hasPrefix("force-") }
        guard let other = others.min() else { return }
        let isKeyword = other.allSatisfy { $0.isLowercase || $0 == "-" } && other.count < 24
        throw isKeyword ? Unsupported("`\(other)` is not converted; see docs/start/coming-from.md") : .arguments
    }
}
