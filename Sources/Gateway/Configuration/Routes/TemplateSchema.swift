import HTTP
import Model
import Posix

extension Schema where Value == Template {
    /// The schema of the body of a local response or error page.
    static var body: Schema {
        template("a string of at most \(FixedRouteResponse.maxBodyBytes) bytes", isFreeText: true) {
            $0.utf8.count <= FixedRouteResponse.maxBodyBytes
        }
    }

    static func headerValue(allowsSecrets: Bool) -> Schema {
        template("a string of at most \(maximumHeaderValue) printable ASCII characters", allowsSecrets: allowsSecrets) {
            $0.utf8.count <= maximumHeaderValue && HeaderLine.isAllowedInValue($0)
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

    /// - Parameter isFreeText: Whether the text may well contain what looks like another gateway's variables, as scripts do.
    static func template(
        _ expected: String, isFreeText: Bool = false, allowsSecrets: Bool = false,
        isValid: @escaping @Sendable (String) -> Bool
    )
        -> Schema
    {
        let source = Schema<String>.text(expected) { text throws(SchemaValueError) in
            guard isValid(text) else {
                throw SchemaValueError(message: "\(quoted(text)) is not allowed here", hint: "use \(expected)")
            }
            return text
        }
        return Schema(source.shape) { node, reader in
            guard let text = source.read(node, &reader) else { return nil }
            guard let pieces = allowsSecrets ? reader.secretParts(of: node) : [.text(text)] else { return nil }
            let parameters = reader.routes.parameters
            do throws(Template.SyntaxError) {
                let template = try Template(parsing: pieces, parameters: parameters)
                if let (variable, hint) = ForeignVariableHints.first(in: template, parameters, isFreeText: isFreeText) {
                    reader.warn(
                        at: node.offset, "\(quoted(variable)) is not a placeholder and is sent as it stands", hint)
                }
                return template
            } catch {
                reader.report(at: node.offset, error.message, error.hint(parameters))
                return nil
            }
        }.readOnce()
    }
}

extension Template.SyntaxError {
    fileprivate var message: String {
        switch self {
        case .unknownPlaceholder(let name): "\(quoted("{\(name)}")) is unknown"
        case .missingName(let source): "\(quoted("{\(source.rawValue)}")) needs a name"
        }
    }

    fileprivate func hint(_ parameters: Set<String>) -> String {
        switch self {
        case .unknownPlaceholder(let name):
            let known =
                (parameters.sorted() + Template.Variable.allCases.map(\.rawValue) + Template.Capture.certificateNames)
                .map { "{\($0)}" }
            return SchemaReadingContext.suggestion(for: "{\(name)}", among: known, else: "use a known placeholder")
                + "; a parameter must be in every path of the route; for literal text, write \(quoted("{{\(name)}"))"
        case .missingName(let source): return "write {\(source.rawValue)}[name]"
        }
    }
}

extension Template {
    fileprivate init(parsing pieces: [SecretText.Part], parameters: Set<String>) throws(SyntaxError) {
        var parts: [Part] = []
        for piece in pieces {
            switch piece {
            case .text(let text): parts += try Template(parsing: text, parameters: parameters).parts
            case .secret(let name): parts.append(.secret(name))
            }
        }
        self.init(parts: parts)
    }

    fileprivate var isRedirectTarget: Bool {
        // Expand the redirect template with sample values to see where its host ends. `@` marks the variables that must
        // not be part of the host.
        let sample = parts.map { part in
            switch part {
            case .text(let text): text
            case .variable(.scheme): "https"
            case .variable(.host): "host"
            case .variable(.port): "1"
            case .variable(.path), .variable(.rest): "/"
            case .variable(.query): "?"
            case .variable(.client), .variable(.requestId), .variable(.consumer), .variable(.url), .capture, .secret:
                "@"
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
        case .variable, .capture, .secret: false
        }
    }
}
