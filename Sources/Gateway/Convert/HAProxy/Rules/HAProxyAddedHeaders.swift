/// Translates the options that add a header to requests.
struct HAProxyAddedHeaders {
    let proxy: ProxySection
    let draft: Draft

    var rules: [Rule] {
        var rules: [Rule?] = []
        if let line = proxy.option("forwardfor") { rules.append(forwardFor(line)) }
        if let line = proxy.option("forwarded") {
            if !line.arguments.isEmpty { line.report("Forwarded has only the parameters `proto` and `for`") }
            rules.append(rule(setting: "Forwarded", to: "proto={scheme};for={client}", at: line))
        }
        if let line = proxy.last("unique-id-header"), proxy.last("unique-id-format") != nil {
            Self.useOwnIDs(draft, at: line)
            rules.append(rule(setting: line.value, to: "{requestId}", at: line))
        }
        if let line = proxy.last("http-send-name-header") { rules.append(rule(setting: line.value, to: nil, at: line)) }
        return rules.compactMap(\.self)
    }

    /// Backends may rely on an ID that HAProxy made being unique, so clients must not choose it.
    static func useOwnIDs(_ draft: Draft, at line: Directive) {
        draft.settings["tracing", "requestId"] = "create"
        line.report("backends get the gateway's request ID, which has another format")
    }

    private func forwardFor(_ line: Directive) -> Rule? {
        if line.arguments.contains("if-none") || line.arguments.contains("except") {
            line.report(
                "if another proxy is in front, list it in `clients.trustedProxies`, or backends get its address and "
                    + "scheme in place of the client's")
        }
        if let name = line.argument(after: "header"), name.lowercased() != "x-forwarded-for" {
            return rule(setting: name, to: "{client}", at: line)
        }
        if line.outcome != .reported { draft.noteForwardedChain(line) }
        return nil
    }

    private func rule(setting name: String, to template: String?, at line: Directive) -> Rule? {
        draft.requestHeaderEdit(.set, name, template, from: line).map { Rule(line, .edit($0)) }
    }
}
