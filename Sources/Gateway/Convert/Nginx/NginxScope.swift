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

    /// Returns the text with placeholders, or nil if there is none for one of its variables.
    func template(_ text: String, captures: [String: String] = [:]) -> String? {
        let name = blocks.first { $0.name == "server" }?.all("server_name").first?.value.drop { $0 == "." } ?? ""
        let placeholders = [
            "host": "{host}", "http_host": "{host}", "request_uri": "{path}{query}", "uri": "{path}", "is_args": "",
            "args": "{query}", "query_string": "{query}", "scheme": "{scheme}", "server_port": "{port}",
            "remote_addr": "{client}", "request_id": "{requestId}", "remote_user": "{consumer}",
            "server_name": name.contains(".") && !name.contains("*") ? String(name) : "{host}",
        ]
        let template = replacingVariables(in: text, startingWith: "$") { rest in
            let braces = rest.first == "{" ? 1 : 0
            let word = rest.dropFirst(braces).prefix { $0.isLetter || $0.isNumber || $0 == "_" }
            let name = String(word.first?.isNumber == true ? word.prefix(1) : word)
            let header = name.removing(prefix: "http_").map { "{header}[\($0.replacing("_", with: "-"))]" }
            return (captures[name] ?? placeholders[name] ?? header).map { ($0, name.count + 2 * braces) }
        }
        return template?.replacing("?{query}", with: "{query}").replacing("&{query}", with: "{query}")
    }

    var responseHeaders: HeaderChanges {
        var changes = HeaderChanges()
        for line in block.all("proxy_pass").isEmpty ? [] : all(["proxy_hide_header"]) {
            changes.apply(.remove, line.used().value)
        }
        if let line = last("expires"), line.used().value != "off" {
            let seconds =
                line.value == "max" ? 315_360_000 : (try? Milliseconds(line.value, unit: "s")).map { $0.count / 1000 }
            if seconds == nil, !line.value.isOne(of: "epoch -1 0") { line.report(Note.responses) }
            changes.apply(.set, "Cache-Control", .text(seconds.map { "max-age=\($0)" } ?? "no-cache"))
        }
        for line in all(["add_header"]) {
            let value = line.used().arguments.dropFirst().first.flatMap { template($0) } ?? ""
            let isUsable = !value.isEmpty && !line.value.lowercased().isOne(of: "content-length connection alt-svc")
            if isUsable, Setup.isPublic(line.value, value) {
                changes.apply(.add, line.value, .text(value))
            } else {
                line.report(Note.responses)
            }
        }
        return changes
    }
}

extension Directive {
    /// The first argument as the path of a file.
    var file: String { resolve(used().value, relativeTo: "/etc/nginx/nginx.conf") }
}
