/// Translates the directives that add, replace or hide the headers of responses.
struct NginxResponseHeaders {
    let scope: NginxScope

    private static let managedNames: String = "content-length connection keep-alive transfer-encoding upgrade date"

    /// - Parameter handler: The location whose backend may respond.
    func changes(behind handler: NginxScope? = nil) -> HeaderChanges {
        var changes = HeaderChanges()
        for name in handler.map(Self.hiddenNames) ?? [] { changes.apply(.remove, name) }
        if let line = scope.last("expires")?.used(), let value = cacheControl(for: line) {
            changes.apply(.set, "Cache-Control", .text(value), skipsErrors: true)
        }
        for line in scope.all(["add_header"]) {
            let text = line.used().arguments.dropFirst().first ?? ""
            guard let value = value(text, of: line.value, from: line) else { continue }
            changes.apply(.add, line.value, value, skipsErrors: line.arguments.dropFirst(2).first != "always")
        }
        // Unlike `add_header`, these add to the lines of the outer blocks.
        for line in scope.blocks.flatMap({ $0.all("more_set_headers", "more_clear_headers") }) {
            applyHeadersMore(line.used(), to: &changes)
        }
        return changes
    }

    /// Without any line, nginx keeps the backend's software and its instructions for nginx from clients.
    private static func hiddenNames(in handler: NginxScope) -> [String] {
        let pass = handler.block.all("proxy_pass", "fastcgi_pass", "grpc_pass").last
        guard let prefix = pass?.name.removing(suffix: "_pass") else { return [] }
        let passed = handler.all(["\(prefix)_pass_header"]).map { $0.used().value.lowercased() }
        var hidden = handler.all(["\(prefix)_hide_header"]).map { $0.used().value }
        if prefix != "fastcgi" {
            hidden.append("Server")
            if !passed.contains(where: { $0.hasPrefix("x-accel-") }) { hidden.append("X-Accel-*") }
        }
        return hidden.filter { name in !passed.contains(name.lowercased()) && !name.lowercased().isOne(of: managedNames)
        }
    }

    private func cacheControl(for line: Directive) -> String? {
        let time = scope.expandingConstants(line.value)
        if time == "off" { return nil }
        if time == "max" { return "max-age=315360000" }
        if time == "epoch" || time.hasPrefix("-") { return "no-cache" }
        guard let duration = try? Milliseconds(time.removing(prefix: "+") ?? time, unit: "s") else {
            line.report("only a fixed lifetime is converted, so no Cache-Control is set; see `responseHeaders`")
            return nil
        }
        return "max-age=\(duration.count / 1000)"
    }

    private func applyHeadersMore(_ line: Directive, to changes: inout HeaderChanges) {
        guard !line.arguments.contains(where: { $0.hasPrefix("-") }) else { return line.report(Note.responses) }
        for argument in line.arguments {
            let start = argument.prefix { $0 != ":" }
            let name = String(start).words.joined()
            let text = String(argument.dropFirst(start.count + 1))
            if line.name == "more_clear_headers" || text.words.isEmpty {
                changes.apply(.remove, name)
            } else if let value = value(text, of: name, from: line) {
                changes.apply(.set, name, value)
            }
        }
    }

    /// Returns nil if the header is not to be sent.
    private func value(_ text: String, of name: String, from line: Directive) -> Setting? {
        if name.lowercased().isOne(of: Self.managedNames) { return nil }
        if name.lowercased() == "alt-svc" {
            line.report(Note.http3)
            return nil
        }
        guard let template = scope.template(text) else {
            Self.accountForUnknownValue(text, of: name.lowercased(), from: line)
            return nil
        }
        // Long policies are often spread over several lines.
        let value = template.words.joined(separator: " ")
        guard Setup.isPublic(name, value) else {
            line.report(
                "the value may be a secret, so the header is not sent; add it to `responseHeaders` if it is none")
            return nil
        }
        return value.isEmpty ? nil : .text(value)
    }

    private static func accountForUnknownValue(_ text: String, of name: String, from line: Directive) {
        if name.hasPrefix("access-control-") {
            line.fail("the value depends on the request; list the origins in `cors`, see docs/traffic/rewriting.md")
        } else if text.contains("upstream_cache_status") {
            line.report("the header is not sent; routes with `cache` send Cache-Status")
        } else {
            line.report("the header is not sent, because \(Unsupported.placeholder)")
        }
    }
}
