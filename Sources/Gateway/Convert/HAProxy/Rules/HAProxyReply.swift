/// The response that a `return`, `deny` or `http-error` line describes.
struct HAProxyReply {
    let status: Int
    /// The value of `respond`.
    private(set) var response: Members
    private(set) var headers: [(name: String, template: String)] = []

    private static let valued: [String] = """
        status deny_status content-type string lf-string file lf-file errorfile errorfiles
        """.words

    init(_ line: Directive, defaultStatus: Int, pages: HAProxyErrorPages, format: LogFormat) throws(Unsupported) {
        var words = line.wordsBeforeCondition
        while let start = words.firstIndex(of: "hdr"), start + 2 < words.count {
            guard let template = format.template(words[start + 2]) else { throw .placeholder }
            guard Setup.isPublic(words[start + 1], template) else {
                throw Unsupported("a header may hold a password, so it is not copied; see `responseHeaders`")
            }
            headers.append((words[start + 1], template))
            words.removeSubrange(start...start + 2)
        }
        var options = Keywords(words, withValues: Self.valued)
        let denyStatus = try options.number("deny_status")
        status = try options.number("status") ?? denyStatus ?? defaultStatus
        response = ["status": .number(status)]
        if let text = options.take("string") {
            response["body"] = .text(literalTemplate(text))
        } else if let text = options.take("lf-string") {
            guard let template = format.template(text) else { throw .placeholder }
            response["body"] = .text(template)
        } else if let name = options.take("file") {
            let path = pages.context.locate(name, at: line)
            response["body"] = pages.context.draft.errorPage(at: path, hasResponseHead: false, from: line)
        } else if let name = options.take("errorfile") {
            response = pages.page(inFile: name, for: status, at: line) ?? response
        }
        if let type = options.take("content-type"), response["body"] != nil { response["type"] = .text(type) }
        try options.requireNoOthers(than: ["default-errorfiles"])
    }
}
