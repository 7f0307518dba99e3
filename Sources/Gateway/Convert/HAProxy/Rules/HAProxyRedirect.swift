/// The target and status of a `redirect` rule.
struct HAProxyRedirect {
    /// A log format.
    let target: String
    private let status: Int

    init(_ line: Directive) throws(Unsupported) {
        let valued = "location prefix scheme code set-cookie set-cookie-fmt clear-cookie".words
        var options = Keywords(line.wordsBeforeCondition, withValues: valued)
        let path = options.has("drop-query") ? "%[path]" : "%[pathq]"
        if let location = options.take("location") {
            target = options.has("keep-query") ? location + "%HQ" : location
        } else if let prefix = options.take("prefix") {
            target = prefix.withoutFinalSlash + path
        } else if let scheme = options.take("scheme") {
            target = "\(scheme)://%[hdr(host)]\(path)"
        } else {
            throw .arguments
        }
        status = try options.number("code") ?? 302
        try options.requireNoOthers()
    }

    func settings(_ format: LogFormat) throws(Unsupported) -> Members {
        guard let template = format.template(target) else { throw .placeholder }
        return ["redirect": ["to": .text(template), "status": .number(status)]]
    }
}
