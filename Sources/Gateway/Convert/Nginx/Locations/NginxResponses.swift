/// Translates the responses that nginx gives itself: those of `return`, and redirects.
struct NginxResponses {
    let location: NginxLocation
    let server: NginxServer
    /// The values of the groups that an `if` has captured.
    var captures: [String: String] = [:]

    private var scope: NginxScope { location.scope }

    /// A header cannot be the host of a URL, so `$http_host` needs one target with the client's port and one without.
    func redirect(to target: String, status: Int, base: String? = nil) -> Rule.Effect {
        let host = "{header}[host]"
        let usual = finish(redirectingTo: target.replacing(host, with: "{host}"), status: status, base: base)
        guard target.contains(host), !target.contains(host + ":") else { return usual }
        let withPort = finish(redirectingTo: target.replacing(host, with: "{host}:{port}"), status: status, base: base)
        return .jump([Rule(scope.block, if: .hostHasPort, withPort), Rule(scope.block, usual)])
    }

    private func finish(redirectingTo target: String, status: Int, base: String?) -> Rule.Effect {
        var headers = scope.responseHeaders
        _ = headers.remove("content-type")
        return .finish { [headers] action in
            action.settings["redirect"] = ["to": .text(target), "status": .number(status)]
            action.base = base
            action.responseHeaders = headers
        }
    }

    /// The last of the rules finishes every request.
    func rules(forReturn line: Directive) throws(Unsupported) -> [Rule] {
        let status = Int(line.value) ?? 302
        let text = Int(line.value) == nil ? line.value : line.arguments.dropFirst().first ?? ""
        guard [301, 302, 303, 307, 308].contains(status) else {
            return [Rule(line, try response(status: status, text: text, from: line))]
        }
        guard scope.block.name == "location", let expression = location.expression, expression.hasPrefix("^"),
            let capture = try NginxCapture(expression), capture.isUsed(in: text)
        else { return [Rule(line, redirect(to: try template(text, capture: nil), status: status))] }
        let effect = redirect(to: try template(text, capture: capture), status: status, base: capture.prefix)
        let segments = capture.isWholePath ? Condition.always : PathChange.segments(capture.prefix)
        return [Rule(line, if: segments, effect), Rule(line, .respond(404))]
    }

    func redirect(by rewrite: NginxRewrite) throws(Unsupported) -> Rule.Effect {
        let target = try template(rewrite.replacement, capture: rewrite.capture)
        let query = rewrite.keepsQuery && !target.contains("{query}") ? "{query}" : ""
        return redirect(
            to: target + query, status: rewrite.flag == .permanent ? 301 : 302, base: rewrite.capture?.prefix)
    }

    private func template(_ text: String, capture: NginxCapture?) throws(Unsupported) -> String {
        var captures = captures
        captures["0"] = capture.map { $0.isWholePath ? "{path}" : "{rest}" }
        guard let template = scope.template(capture?.replacing(in: text, with: "$0") ?? text, captures: captures) else {
            throw text.contains("$1") ? .rewrite : .placeholder
        }
        return template
    }

    private func response(status: Int, text: String, from line: Directive) throws(Unsupported) -> Rule.Effect {
        if status == 444 {
            line.report("clients get 403, instead of a closed connection")
            return .respond(403)
        }
        var headers = scope.responseHeaders
        let statedType = headers.remove("content-type")
        var settings: Members = ["respond": ["status": .number(status)]]
        if text.isEmpty || status == 204 {
            settings["errors"] = NginxErrorPages(scope: scope, server: server).setting(forOwn: status)
        } else {
            settings["respond", "body"] = .text(try template(text, capture: nil))
            settings["respond", "type"] =
                statedType ?? NginxTypes(scope: scope).typeOfResponse(to: location.path).map(Setting.text)
        }
        return .finish { [headers, settings] action in
            action.settings += settings
            action.responseHeaders = headers
        }
    }
}
