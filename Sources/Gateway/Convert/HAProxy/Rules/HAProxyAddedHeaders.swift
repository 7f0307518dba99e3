/// Translates the options that add a header to requests.
struct HAProxyAddedHeaders {
    let frontend: ProxySection
    let backend: ProxySection
    let draft: Draft

    var rules: [Rule] {
        var rules = [forwardFor]
        if let line = backend.option("forwarded") {
            if !line.arguments.isEmpty { line.report("Forwarded has only the parameters `proto` and `for`") }
            rules.append(rule(.set, "Forwarded", "proto={scheme};for={client}", at: line))
        }
        if let line = frontend.last("unique-id-header"), frontend.last("unique-id-format") != nil {
            Self.useOwnIDs(draft, at: line)
            rules.append(rule(.set, line.value, "{requestId}", at: line))
        }
        if let line = backend.last("http-send-name-header") { rules.append(rule(.set, line.value, nil, at: line)) }
        return rules.compactMap(\.self)
    }

    /// Backends may rely on an ID that HAProxy made being unique, so clients must not choose it.
    static func useOwnIDs(_ draft: Draft, at line: Directive) {
        draft.settings["tracing", "requestId"] = "create"
        line.report("backends get the gateway's request ID, which has another format")
    }

    /// HAProxy passes on the headers of an earlier proxy, with or without this option, `except` and `if-none`.
    private var forwardFor: Rule? {
        guard let line = backend.option("forwardfor") ?? frontend.option("forwardfor") else {
            draft.noteForwardedChain(frontend.section)
            return nil
        }
        draft.noteForwardedChain(line)
        let lines = [backend, frontend].compactMap { $0.option("forwardfor") }
        guard let naming = lines.first(where: { $0.arguments.contains("header") }),
            let name = naming.argument(after: "header")
        else { return nil }
        return rule(.add, name, "{client}", at: naming)
    }

    private func rule(_ change: HeaderChanges.Change, _ name: String, _ template: String?, at line: Directive) -> Rule?
    {
        draft.requestHeaderEdit(change, name, template, from: line).map { Rule(line, .edit($0)) }
    }
}
