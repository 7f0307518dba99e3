/// Translates `return` and `rewrite` in one block. They run before its access rules.
struct NginxRewrites {
    let scope: NginxScope

    func rules(then next: [Rule]) -> [Rule] {
        scope.block.all("return", "rewrite", "if").converted { line -> [Rule] in
            switch line.name {
            case "return": [Rule(line, try response(line))]
            case "rewrite": try rewrite(line, then: next)
            default: [try hostCheck(line)]
            }
        }.flatMap(\.self) + next
    }

    func redirect(to target: String, status: Int, base: String? = nil) -> Rule.Effect {
        let (redirect, headers): (Setting, HeaderChanges) = (
            ["to": .text(target), "status": .number(status)], scope.responseHeaders
        )
        return .finish { ($0.settings["redirect"], $0.base, $0.responseHeaders) = (redirect, base, headers) }
    }

    /// The only `if` that is converted is the one that certbot writes.
    private func hostCheck(_ line: Directive) throws(Unsupported) -> Rule {
        let words = line.arguments.joined(separator: " ").filter { $0 != "(" && $0 != ")" }.words
        guard words.dropLast() == ["$host", "="], line.children.map(\.name) == ["return"] else {
            throw Unsupported("`if` is not converted; write a route with `match`, see docs/traffic/routes.md")
        }
        return Rule(line, if: .hosts([words[2]]), try response(line.children[0].used()))
    }

    private func response(_ line: Directive) throws(Unsupported) -> Rule.Effect {
        let code = Int(line.value) ?? 302
        guard let text = scope.template(line.arguments.dropFirst(Int(line.value) == nil ? 0 : 1).first ?? "") else {
            throw .placeholder
        }
        if [301, 302, 303, 307, 308].contains(code) { return redirect(to: text, status: code) }
        if code == 444 { line.report("clients get 403, instead of a closed connection") }
        var headers = scope.responseHeaders
        let type = headers.remove("content-type") ?? scope.block.all("default_type").last.map { .text($0.used().value) }
        let body: Members = text.isEmpty ? [:] : ["body": .text(text), "type": type]
        let response = Setting.object(["status": .number(code == 444 ? 403 : code)] + body)
        return .finish { [headers] in ($0.settings["respond"], $0.responseHeaders) = (response, headers) }
    }

    private func rewrite(_ line: Directive, then next: [Rule]) throws(Unsupported) -> [Rule] {
        guard 2...3 ~= line.arguments.count else { throw .arguments }
        let (source, replacement, flag) = (line.value, line.arguments[1], line.arguments.dropFirst(2).first ?? "")
        let capture = replacement.contains("$1") ? try PathChange.capture(in: source, isDecoded: true) : nil
        // Without an anchor, a prefix could be found later in the path too.
        guard capture == nil || source.hasPrefix("^") || capture?.prefix.count ?? 0 <= 1 || flag == "break" else {
            throw .rewrite
        }
        let condition =
            if let capture { PathChange.segments(capture.prefix) } else {
                try SearchExpression(source, isDecoded: true).pathCondition()
            }
        if flag.isOne(of: "permanent redirect")
            || ["http://", "https://", "$scheme"].contains(where: replacement.hasPrefix)
        {
            let (rest, slash) = (
                capture?.prefix.count ?? 0 <= 1 ? "{path}" : "{rest}", capture?.prefix.hasSuffix("/") == true ? "/" : ""
            )
            let text = (replacement.removing(suffix: "?") ?? replacement).replacing("\(slash)$1", with: "$0")
            guard let target = scope.template(text, captures: capture?.group == 1 ? ["0": rest] : [:]) else {
                throw .rewrite
            }
            let query = replacement.hasSuffix("?") || target.contains("{query}") ? "" : "{query}"
            let effect = redirect(to: target + query, status: flag == "permanent" ? 301 : 302, base: capture?.prefix)
            // The paths that continue the prefix's last segment cannot be redirected, but must not reach a backend.
            return [
                Rule(line, if: condition, effect),
                Rule(line, if: try SearchExpression(source, isDecoded: true).pathCondition(), .respond(404)),
            ]
        }
        let new = capture?.group == 1 ? replacement.removing(suffix: "$1") : replacement
        guard flag == "break", !scope.block.all("proxy_pass").isEmpty, let new, !new.contains(where: "$?".contains)
        else { throw .rewrite }
        let change = try PathChange(prefix: capture?.prefix, replacement: new)
        return [Rule(line, if: condition, .jump([Rule(line, .edit { $0.pathChange = change })] + next))]
    }
}
