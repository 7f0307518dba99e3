/// Translates the `error_page` lines of a block into `errors` and `files.notFound`.
struct NginxErrorPages {
    let scope: NginxScope
    let server: NginxServer

    /// The value of `errors` for a route that only responds with this status.
    func setting(forOwn status: Int) -> Setting? {
        guard let page = page(for: status), let body = body(of: page, status: status) else { return nil }
        return .object(Members([("\(status)", .object(body))]))
    }

    func add(to action: inout Action) {
        let hasBackend = action.settings["upstream"] != nil
        let prefix = scope.block.all("fastcgi_pass").isEmpty ? "proxy" : "fastcgi"
        let intercepts = hasBackend && scope.isOn("\(prefix)_intercept_errors")
        var errors = Members()
        for status in NginxErrorPage.all(in: scope).flatMap(\.statuses).distinct.sorted() {
            guard let page = page(for: status) else { continue }
            page.line.drop(Note.unused)
            guard intercepts || arises(status, in: action) else { continue }
            if !intercepts, action.settings["files"] != nil, handlesMissingFiles(page, status, &action) { continue }
            guard let body = body(of: page, status: status) else { continue }
            errors["\(status)"] = .object(body + ["backends": intercepts ? true : nil])
        }
        // Between its attempts to reach a dead backend, the gateway responds with 503 where nginx has 502.
        if var page = errors.object("502"), errors["503", "backends"] == nil {
            page["backends"] = nil
            errors["503"] = .object(page)
        }
        action.settings["errors"] = errors.unlessEmpty
    }

    private func page(for status: Int) -> NginxErrorPage? {
        NginxErrorPage.all(in: scope).first { $0.statuses.contains(status) }
    }

    /// Whether nginx itself can respond with the status, as opposed to a backend.
    private func arises(_ status: Int, in action: Action) -> Bool {
        switch status {
        case 400, 413, 494...497: true
        case 401: scope.last("auth_basic") != nil
        case 403: scope.last("deny") != nil
        case 404, 405: action.settings["files"] != nil || action.settings["upstream"] == nil
        case 429: scope.last("limit_req", "limit_conn") != nil
        case 500, 502...504: action.settings["upstream"] != nil
        default: false
        }
    }

    /// Returns whether the status needs no entry in `errors` of a route with files.
    private func handlesMissingFiles(_ page: NginxErrorPage, _ status: Int, _ action: inout Action) -> Bool {
        if status == 405, page.newStatus != nil {
            page.line.report("files are sent only for GET and HEAD")
            return true
        }
        guard status == 404 else { return false }
        if action.settings["upstream"] != nil {
            if !scope.block.all("fastcgi_pass").isEmpty {
                page.line.report("where PHP could run, a missing file gets the 404 of php-fpm or of the application")
            }
            return true
        }
        if page.isFallback || action.settings["files", "fallback"] != nil { return true }
        // The gateway would not send a file whose own path is refused.
        guard page.newStatus == nil, action.base == nil, let found = try? server.page(at: page.target),
            !found.owner.isInternal, server.draft.reader.access.read(found.file) != nil,
            let name = (try? NginxRoot(scope))?.name(of: found.file)
        else { return false }
        page.line.used()
        action.settings["files", "notFound"] = .text(name)
        return true
    }

    /// Returns the keys of an entry in `errors`, or records why there is none.
    private func body(of page: NginxErrorPage, status: Int) -> Members? {
        let line = page.line.used()
        if 494...497 ~= status {
            line.report("the gateway refuses such requests itself, before any route")
            return nil
        }
        let handler =
            page.target.hasPrefix("@") ? server.namedLocation(page.target) : server.location(for: page.target).scope
        let response = handler?.block.all("return").first
        let hasBackend = handler.map { NginxLocation(scope: $0).hasBackend } == true
        let redirects = !page.isInternal || response.map { 300..<400 ~= Int($0.value) ?? 302 } == true
        if status < 400 || redirects && status != 404
            || page.newStatus != nil && (hasBackend || status < 500 && response == nil)
        {
            line.fail("it sends failed requests elsewhere; see `files.fallback`, `errors` and backup backends")
            return nil
        }
        guard let handler, !redirects, !hasBackend, let body = content(of: page, in: handler) else {
            if line.outcome != .reported {
                line.report("only fixed pages are converted, so clients get the plain error; see `errors`")
            }
            return nil
        }
        if let newStatus = page.newStatus, newStatus != "=\(status)" {
            line.report("the page is sent with the status of the error")
        }
        return body
    }

    private func content(of page: NginxErrorPage, in handler: NginxScope) -> Members? {
        let types = NginxTypes(scope: handler)
        if let response = handler.block.all("return").first {
            guard let text = response.arguments.dropFirst().first.flatMap({ handler.template($0) }) else { return nil }
            handler.block.used()
            response.used()
            var headers = handler.responseHeaders
            let type = headers.remove("content-type") ?? types.typeOfResponse(to: page.target).map(Setting.text)
            return ["body": .text(text), "type": type]
        }
        guard let file = try? server.page(at: page.target).file else { return nil }
        // Many files name pages that do not exist, which nginx tolerates and `config apply` does not.
        guard server.draft.reader.access.read(file) != nil else {
            page.line.report(
                "\(Setting.comment(file)) cannot be read here, so no page replaces these errors; convert where it exists"
            )
            return nil
        }
        guard let body = server.draft.errorPage(at: file, hasResponseHead: false, from: page.line) else { return nil }
        return ["body": body, "type": types.typeOfResponse(to: file).map(Setting.text)]
    }
}
