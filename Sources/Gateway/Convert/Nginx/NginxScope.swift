import Posix

/// A block together with those around it, from which it inherits settings.
struct NginxScope {
    /// The outermost comes first.
    let blocks: [Directive]

    var block: Directive { blocks[blocks.count - 1] }

    func entering(_ block: Directive) -> NginxScope { NginxScope(blocks: blocks + [block]) }

    /// A block that has any of the directives inherits none of them.
    func all(_ names: [String]) -> [Directive] {
        blocks.reversed().lazy.map { $0.all(names) }.first { !$0.isEmpty } ?? []
    }
    func last(_ names: String...) -> Directive? { all(names).last }
    func isOn(_ name: String, default isOn: Bool = false) -> Bool {
        last(name).map { $0.used().value != "off" } ?? isOn
    }
    func timeout(_ name: String) -> Setting? { last(name)?.duration(unit: "s")?.timeout }
    func file(_ name: String) -> String? { last(name)?.file }

    var serverBlock: Directive? { blocks.first { $0.name == "server" } }
    var responseHeaders: HeaderChanges { NginxResponseHeaders(scope: self).changes() }
}

extension Directive {
    /// The first argument as the path of a file.
    var file: String { resolve(used().value, relativeTo: "/etc/nginx/nginx.conf") }

    /// Returns the value of an argument such as `zone=api`.
    func parameter(_ name: String) -> String? { arguments.compactMap { $0.removing(prefix: name + "=") }.last }

    /// Throws if an argument, apart from the first `skipped`, is none of the parameters with these names.
    func requireParameters(among names: String, after skipped: Int = 1) throws(Unsupported) {
        let given = arguments.dropFirst(skipped).map { argument in String(argument.prefix { $0 != "=" }) }
        try Keywords(given, withValues: []).requireNoOthers(than: names.words)
    }
}
