/// Translates `proxy_set_header` or `grpc_set_header`.
struct NginxRequestHeaders {
    let scope: NginxScope
    let prefix: String
    let draft: Draft

    /// - Parameter proxyHost: The value of `$proxy_host`, or nil if it is unknown.
    func add(to action: inout Action, proxyHost: String?) {
        let lines = scope.all(["\(prefix)_set_header"])
        if !lines.contains(where: { $0.value.lowercased() == "host" }) {
            action.settings["rewrite", "host"] = proxyHost.map(Setting.text)
        }
        var variables: [String: String] = [:]
        variables["proxy_host"] = proxyHost
        let edits = lines.converted { line in try edit(for: line, variables: variables) }
        for edit in edits { edit(&action) }
    }

    private func edit(for line: Directive, variables: [String: String]) throws(Unsupported) -> ((inout Action) -> Void)?
    {
        guard line.arguments.count == 2 else { throw .arguments }
        let text = line.arguments[1]
        let value = scope.template(text, captures: variables)
        if value == nil, text.contains("ssl_client_"), scope.isOn("ssl_verify_client") {
            line.fail("backends can get only the subject, or the certificate as Base64; see docs/security/tls.md")
        }
        if value?.contains("{consumer}") == true, !scope.isOn("auth_basic") {
            line.report(
                "the user's name is empty where the gateway checks no password; let backends read Authorization")
        }
        if line.value.lowercased() == "x-sendfile-type" {
            line.report("it is removed so that the application sends files itself; X-Accel-Redirect has no effect")
            return draft.requestHeaderEdit(.remove, line.value, "", from: line)
        }
        return draft.requestHeaderEdit(value == "" ? .remove : .set, line.value, value, from: line)
    }
}
