import HTTP
import Model

extension Schema where Value == Template {
    /// The schema of the body of a local response or error page.
    static var body: Schema {
        template("a string of at most \(FixedRouteResponse.maxBodyBytes) bytes") {
            $0.utf8.count <= FixedRouteResponse.maxBodyBytes
        }
    }

    static var headerValue: Schema {
        template("a string of at most \(maximumHeaderValue) printable ASCII characters") { text in
            text.utf8.count <= maximumHeaderValue && text.utf8.first != 0x20 && text.utf8.last != 0x20
                && text.utf8.allSatisfy { 0x20...0x7e ~= $0 }
        }
    }

    private static var maximumHeaderValue: Int { 4096 }

    /// The schema of a redirect target: an absolute URL or a path. Client input must never be able to select another
    /// host.
    static var redirectTarget: Schema {
        let expected = "a URL such as \"https://example.org{path}{query}\", or a path such as \"/new{rest}\""
        let schema = template(expected) { text in
            text.utf8.count <= 2048 && text.utf8.allSatisfy { 0x21...0x7e ~= $0 && !"\"<>\\^`|".utf8.contains($0) }
        }
        return schema.rule(
            \.isRedirectTarget, message: "has no host, or a host that clients could choose", hint: "use \(expected)")
    }

    /// The schema of a sign-in redirect target. The client is not authenticated yet, so `{consumer}` is not allowed.
    static var signInTarget: Schema {
        redirectTarget.rule(
            { !$0.parts.contains(.variable(.consumer)) },
            message: "uses {consumer}, but clients are redirected before they are authenticated",
            hint: "use {url} or another placeholder")
    }

    private static func template(_ expected: String, isValid: @escaping @Sendable (String) -> Bool) -> Schema {
        text(expected) { text throws(SchemaValueError) in
            guard isValid(text) else {
                throw SchemaValueError(message: "\(quoted(text)) is not allowed here", hint: "use \(expected)")
            }
            do throws(Template.UnknownVariableError) {
                return try Template(parsing: text)
            } catch {
                let known = Template.Variable.allCases.map { "{\($0.rawValue)}" }
                throw SchemaValueError(
                    message: "\(quoted("{\(error.name)}")) is unknown",
                    hint: SchemaReadingContext.suggestion(
                        for: "{\(error.name)}", among: known, else: "use a known placeholder")
                        + "; for literal text, write \(quoted("{{\(error.name)}"))")
            }
        }
    }
}

extension Template {
    fileprivate var isRedirectTarget: Bool {
        // Expand the redirect template with sample values to see where its host ends. `@` marks the variables that must
        // not be part of the host.
        let sample = parts.map { part in
            switch part {
            case .text(let text): text
            case .variable(.scheme): "https"
            case .variable(.host): "host"
            case .variable(.path), .variable(.rest): "/"
            case .variable(.query): "?"
            case .variable(.client), .variable(.requestId), .variable(.consumer), .variable(.url): "@"
            }
        }.joined()
        // A redirect path must not start with `//`, which browsers read as a scheme-relative URL with another host.
        if sample.hasPrefix("/") { return parts.first.map { !$0.starts(with: "//") } ?? false }
        guard let scheme = ["https://", "http://"].first(where: sample.hasPrefix) else { return false }
        let host = sample.dropFirst(scheme.count).prefix { $0 != "/" && $0 != "?" }
        return !host.isEmpty && !host.contains("@")
    }
}

extension Template.Part {
    fileprivate func starts(with start: String) -> Bool {
        switch self {
        case .text(let text): text.hasPrefix(start)
        case .variable: false
        }
    }
}
