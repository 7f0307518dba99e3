import Posix

/// Translates `errorfile`, `errorfiles` and `http-error`.
struct HAProxyErrorPages {
    /// A later section's page replaces that of an earlier one.
    let proxies: [ProxySection]
    let context: HAProxyContext

    /// The directories in which packages and container images install HAProxy's own pages.
    private static let stockDirectories: [String] = """
        /etc/haproxy/errors /usr/local/etc/haproxy/errors /usr/share/haproxy
        """.words

    /// The value of `errors`.
    var setting: Setting? {
        var errors = Members()
        for (status, line) in lines.sorted(by: { $0.key < $1.key }) where status >= 400 {
            guard var page = page(of: line, for: status) else { continue }
            if page["status"] != .number(status) {
                line.report("when a request fails, clients get this page with the error's status, not with its own")
            }
            page["status"] = nil
            errors["\(status)"] = .object(page)
        }
        // The gateway answers 502 if a server refuses the connection, and HAProxy 503.
        if errors["502"] == nil { errors["502"] = errors["503"] }
        return errors.unlessEmpty
    }

    /// Returns the value of `respond`. A page can state another status, which is how old versions serve a file.
    func response(_ status: Int) -> Members {
        let plain: Members = ["status": .number(status)]
        guard let line = lines[status], let page = page(of: line, for: status) else { return plain }
        return status >= 400 && page["status"] == plain["status"] ? plain : page
    }

    /// Returns the status, body and type of a file that holds a whole response.
    func page(inFile name: String, for status: Int, at line: Directive) -> Members? {
        let path = context.locate(name, at: line)
        let response = context.draft.reader.access.read(path).map(RawResponse.init)
        let isStock = response?.isStock ?? Self.stockDirectories.contains { name == "\($0)/\(status).http" }
        if isStock || name == "/dev/null" {
            line.drop("the gateway has error pages of its own")
            return nil
        }
        guard let response else {
            line.report(
                "the file cannot be read, so clients get the gateway's page; put a copy beside the configuration")
            return nil
        }
        if response.headers["location"] != nil {
            line.fail("an error page cannot redirect; see `redirect` and `errors` in docs/traffic/routes.md")
        }
        let implied = "content-type content-length connection cache-control pragma"
        if !response.headers.keys.allSatisfy({ $0.isOne(of: implied) }) {
            line.report("of the page's headers, only Content-Type is kept; see `responseHeaders.statuses`")
        }
        guard let body = context.draft.errorPage(at: path, hasResponseHead: true, from: line) else { return nil }
        let type = response.headers["content-type"] ?? "text/html"
        return ["status": .number(response.status ?? status), "body": body, "type": .text(type)]
    }

    private var lines: [Int: Directive] {
        var lines: [Int: Directive] = [:]
        for line in proxies.flatMap({ $0.all(["errorfile", "errorfiles", "http-error"]) }) {
            for page in line.name == "errorfiles" ? imported(by: line) : [line] {
                if let status = Int(page.argument(after: "status") ?? page.value) { lines[status] = page }
            }
        }
        return lines
    }

    private func imported(by line: Directive) -> [Directive] {
        guard let section = context.section("http-errors", named: line.used().value) else {
            line.report("its `http-errors` section is missing, so clients get the gateway's pages; name that file too")
            return []
        }
        let statuses = line.arguments.dropFirst()
        return section.used().all("errorfile").filter { statuses.isEmpty || statuses.contains($0.value) }
    }

    private func page(of line: Directive, for status: Int) -> Members? {
        if line.name == "errorfile" { return page(inFile: line.arguments.last ?? "", for: status, at: line) }
        do throws(Unsupported) {
            let reply = try HAProxyReply(line.used(), defaultStatus: status, pages: self, format: LogFormat())
            if !reply.headers.isEmpty { line.report("its `hdr` is left out; see `responseHeaders.statuses`") }
            return reply.response["body"] == nil ? nil : reply.response
        } catch {
            line.report("clients get the gateway's own page: \(error)")
            return nil
        }
    }
}

/// The status and headers of an error file.
private struct RawResponse {
    let status: Int?
    /// The names are in lowercase.
    private(set) var headers: [String: String] = [:]
    let isStock: Bool

    /// Each page that comes with HAProxy has one sentence, which ends with one of these.
    private static let stockEndings: [String] = [
        "invalid request.", "administrative rules.", " in time.", "server error occurred.", "server error occured.",
        "incomplete response.", "handle this request.",
    ]

    init(_ bytes: [UInt8]) {
        let lines = SourceFile(path: "", bytes: bytes).lines.map { String(word: $0.bytes).words.joined(separator: " ") }
        let head = lines.prefix { !$0.isEmpty }
        let body = lines.dropFirst(head.count).filter { !$0.isEmpty }
        status = head.first?.words.dropFirst().first.flatMap { Int($0) }
        isStock =
            body.count == 3 && body[0].hasPrefix("<html><body><h1>\(status ?? 0) ")
            && Self.stockEndings.contains(where: body[1].hasSuffix)
        for line in head.dropFirst() {
            let name = line.prefix { $0 != ":" }
            headers[name.lowercased()] = String(line.dropFirst(name.count + 1).drop(while: \.isWhitespace))
        }
    }
}
