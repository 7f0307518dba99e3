/// A line with `rewrite`.
struct NginxRewrite {
    enum Flag: String {
        /// The following lines run, and then nginx chooses a location for the new path.
        case proceed = ""
        case last, `break`, redirect, permanent
    }

    let line: Directive
    let flag: Flag
    let replacement: String
    let keepsQuery: Bool
    /// The group that the replacement uses.
    let capture: NginxCapture?
    /// The paths that the expression matches.
    let matched: Condition

    init(_ line: Directive) throws(Unsupported) {
        guard 2...3 ~= line.arguments.count, let flag = Flag(rawValue: line.arguments.dropFirst(2).first ?? "") else {
            throw .arguments
        }
        let text = line.arguments[1]
        self.line = line
        self.flag = flag
        replacement = text.removing(suffix: "?") ?? text
        keepsQuery = !text.hasSuffix("?")
        capture = try NginxCapture(line.value).flatMap { $0.isUsed(in: text) ? $0 : nil }
        matched = try SearchExpression(line.value, isDecoded: true).pathCondition()
    }

    var redirects: Bool {
        flag == .redirect || flag == .permanent
            || ["http://", "https://", "$scheme"].contains(where: replacement.hasPrefix)
    }

    /// The matched paths that the gateway can rewrite, which it does in whole segments.
    var condition: Condition {
        guard let capture else { return matched }
        if line.value.hasSuffix("(/.*)$") || line.value.hasSuffix("(/.*)") { return .path(capture.prefix + "/") }
        let segments = PathChange.segments(capture.prefix)
        return capture.takesAnyRest ? segments : .all([segments, matched])
    }

    /// The only path that the expression matches, if that is so.
    var exactPath: String? {
        guard case .test(.path(let literal)) = matched, literal.isExact else { return nil }
        return literal.text
    }

    func matchesEverything(below prefix: String) throws(Unsupported) -> Bool {
        if line.value.isOne(of: "^ . .* ^.* ^.*$ .+ ^.+$ ^/ ^/.*$ ^(.+)$ ^/(.+)$") { return true }
        guard let capture = try NginxCapture(line.value), capture.takesAnyRest else { return false }
        return (prefix + "/").hasPrefix(capture.prefix)
    }

    /// The replacement with `$uri` in place of a group for the whole path.
    func target() -> String {
        guard let capture, capture.isWholePath else { return replacement }
        let target = capture.replacing(in: replacement, with: "$uri")
        // Drupal, from which this form comes, ignores the slash.
        guard let start = target.removing(suffix: "?q=$1") else { return target }
        line.report("the script gets `q` with the first slash of the path")
        return start + "?q=$uri"
    }

    func pathChange() throws(Unsupported) -> PathChange {
        let new = capture.map { $0.text(before: replacement) } ?? replacement
        guard let new, !new.contains(where: "$?".contains) else { throw .rewrite }
        if !keepsQuery { line.report("the client's query is passed on, although nginx leaves it out here") }
        return try PathChange(prefix: capture?.prefix, replacement: new)
    }
}
