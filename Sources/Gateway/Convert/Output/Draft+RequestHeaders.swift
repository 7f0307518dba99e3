extension Draft {
    /// Returns how to change a request header, or nil if the route needs no change. Records the line's outcome.
    ///
    /// - Parameter value: A template, or nil if the original's value has no equivalent.
    func requestHeaderEdit(_ change: HeaderChanges.Change, _ name: String, _ value: String?, from source: Directive)
        -> ((inout Action) -> Void)?
    {
        let condition = Array(source.arguments.dropFirst(source.wordsBeforeCondition.count))
        switch RequestHeaderChange(change: change, name: name, value: value, condition: condition).translation {
        case .needless: source.drop(Note.sentAnyway)
        case .keepsChain: noteForwardedChain(source)
        case .replacesChain:
            source.drop(Note.sentAnyway)
            proxies.linesThatReplaceTheChain.append(source)
        case .statesHost(let template):
            source.drop(Note.sentAnyway)
            proxies.linesThatStateTheHost.append(source)
            return { action in action.requestHeaders.apply(.set, name, .text(template)) }
        case .statesScheme:
            source.drop(Note.sentAnyway)
            proxies.linesThatStateTheScheme.append(source)
        case .keepsRequestID:
            source.used()
            settings["tracing", "requestId"] = "keep"
        case .differs(let difference): source.report(difference)
        case .unsupported(let advice): source.fail(advice)
        case .restore:
            proxies.linesThatStateTheScheme.append(source)
            if editedRequestHeaders.contains(name.lowercased()) {
                return { action in _ = action.requestHeaders.remove(name.lowercased()) }
            }
            source.drop(Note.sentAnyway)
        case .edit(let change, let template):
            Self.reportEmptyValue(of: template, at: source)
            editedRequestHeaders.insert(name.lowercased())
            let setting = setup.hidingSecret(template, named: name, from: source.used())
            return { action in action.requestHeaders.apply(change, name, setting) }
        case .rewriteHost(let host):
            let setting = setup.hidingSecret(host, named: name, from: source.used())
            return { action in action.settings["rewrite", "host"] = setting }
        case .unknownValue:
            // Otherwise a client could supply the value that the backend trusts.
            source.report("the value has no placeholder, so the header is removed; see docs/traffic/rewriting.md")
            return { action in action.requestHeaders.apply(.remove, name) }
        }
        return nil
    }

    /// nginx omits a header whose value is empty, whereas HAProxy and the gateway send it.
    private static func reportEmptyValue(of template: String, at source: Directive) {
        guard source.name.hasSuffix("_set_header"), template.hasSuffix("]"), template.lowercased() != "{header}[host]",
            ["{header}[", "{arg}[", "{cookie}["].contains(where: template.hasPrefix)
        else { return }
        source.report("if the request lacks the value, backends get an empty header instead of none")
    }

    /// Accounts for a line that appends the client's address to those from earlier proxies.
    func noteForwardedChain(_ source: Directive) {
        source.drop(Note.sentAnyway)
        proxies.linesThatKeepTheChain.append(source)
    }
}
