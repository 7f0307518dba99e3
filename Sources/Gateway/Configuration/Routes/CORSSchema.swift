import HTTP
import Model
import Posix

extension Schema where Value == CORSPolicy? {
    static let cors = object(
        origins, methods, headers, exposed, credentials, maximumAge,
        make: { origins, methods, headers, exposed, credentials, maximumAge in
            CORSPolicy(
                origins: origins.contains(anyOrigin) ? .any : .only(origins.flatMap(CORSPolicy.Origin.all)),
                methods: methods, headers: headers, exposedHeaders: exposed, credentials: credentials,
                maximumAge: maximumAge)
        }
    ).rule(
        at: "credentials", { $0.map { !$0.credentials || $0.origins != .any } ?? true },
        message: "with credentials, any website could act as the user", hint: "set origins"
    ).rule(
        at: "credentials", { $0.map { !$0.credentials || !$0.origins.includesOpaqueOrigin } ?? true },
        message: "with credentials, any website could act as the user, because all can send the origin \"null\"",
        hint: "remove \"null\" from origins"
    ).orShorthand(.boolean) { $0 ? CORSPolicy() : nil }.map(write: { _ in "false" }) { $0 }

    private static var origins: SchemaField<[String]> {
        .optional(
            "origins", .oneOrMore(.corsOrigin, upTo: 64), default: [anyOrigin], parts: .allowed,
            "Allowed origins (scheme, host and port). One `*` can stand for subdomains, a part of the first label or "
                + "the port. \"*\" alone matches any origin, and \"null\" local files and sandboxed frames."
        ).example("[\"https://shop.example.org\", \"https://*.example.com\"]")
    }

    private static var methods: SchemaField<[String]?> {
        .optional(
            "methods", Schema<[String]>.array(of: .method.distinct(), count: 1...32), parts: .allowed,
            "Allowed methods. Default: any method that the preflight request asks for."
        ).example("[\"GET\", \"POST\"]")
    }

    private static var headers: SchemaField<[String]?> {
        .optional(
            "headers", Schema<[String]>.array(of: .headerName().distinct(), count: 1...64), parts: .allowed,
            "Allowed request headers. Default: any headers that the preflight request asks for."
        ).example("[\"Content-Type\", \"X-Cart\"]")
    }

    private static var exposed: SchemaField<[String]> {
        .optional(
            "exposed", .array(of: .headerName().distinct(), count: 0...64), default: [], parts: .allowed,
            "Response headers that scripts can read in addition to the CORS-safelisted ones."
        ).example("[\"X-Total\"]")
    }

    private static var credentials: SchemaField<Bool> {
        .optional(
            "credentials", .boolean, default: false, parts: .allowed,
            "Allow cookies and other credentials. Needs an explicit list of origins."
        ).example("true")
    }

    private static var maximumAge: SchemaField<Nanoseconds> {
        .optional(
            "maximumAge", .duration(from: .zero, to: .seconds(86_400)), default: CORSPolicy.defaultMaximumAge,
            parts: .allowed,
            "How long browsers may cache the result of a preflight request."
        ).example("\"1h\"")
    }
}

private let anyOrigin = "*"
private let opaqueOrigin = "null"

extension CORSPolicy.Origins {
    fileprivate var includesOpaqueOrigin: Bool {
        switch self {
        case .any: true
        case .only(let origins): origins.contains(.exact(opaqueOrigin))
        }
    }
}

extension CORSPolicy.Origin {
    /// Returns the patterns for a configured origin. Any port includes the default one, which browsers omit.
    fileprivate static func all(for text: String) -> [Self] {
        [Self(text)] + (text.hasSuffix(":*") ? [.exact(String(text.dropLast(2)))] : [])
    }

    private init(_ text: String) {
        let parts = text.split(separator: "*", omittingEmptySubsequences: false).map(String.init)
        self = parts.count == 2 ? .wildcard(prefix: parts[0], suffix: parts[1]) : .exact(text)
    }
}

extension Schema where Value == String {
    /// The schema of an origin, which it normalizes to the form that browsers send.
    static var corsOrigin: Schema {
        let expected =
            "an origin such as \"https://example.org\", \"https://*.example.org\" or \"http://localhost:3000\", or \"*\""
        return text(expected) { text throws(SchemaValueError) in
            if text == anyOrigin || text == opaqueOrigin { return text }
            let invalid = SchemaValueError(message: "\(quoted(text)) is not an origin", hint: "use \(expected)")
            guard let range = text.firstRange(of: "://") else { throw invalid }
            let scheme = text[..<range.lowerBound].lowercased()
            var host = text[range.upperBound...].lowercased()
            let defaultPort = scheme == "https" ? ":443" : scheme == "http" ? ":80" : nil
            if let defaultPort, host.hasSuffix(defaultPort) { host.removeLast(defaultPort.count) }
            // An asterisk in the name must be followed by a domain, or it would match other owners' names.
            let labels = host.split(separator: ".", omittingEmptySubsequences: false)
            var baseHost = host
            if host.hasPrefix("*.") {
                baseHost.removeFirst(2)
            } else if host.hasSuffix(":*") || labels.count > 2 && labels[0].contains("*") {
                baseHost = host.replacing("*", with: "1", maxReplacements: 1)
            }
            guard scheme.utf8.first.map({ 0x61...0x7a ~= $0 }) ?? false,
                scheme.utf8.allSatisfy({ $0.isASCIILetterOrDigit || "+-.".utf8.contains($0) }),
                isHostAndPort(baseHost)
            else { throw invalid }
            return "\(scheme)://\(host)"
        }
    }

    static var method: Schema {
        let expected = "a method such as \"GET\""
        return text(expected) { text throws(SchemaValueError) in
            guard 1...32 ~= text.utf8.count, text.utf8.allSatisfy(ASCIICharacterSet.token.contains) else {
                throw SchemaValueError(message: "\(quoted(text)) is not a method", hint: "use \(expected)")
            }
            guard text == text.uppercased() else {
                throw SchemaValueError(
                    message: "\(quoted(text)) is not uppercase, and methods are case-sensitive",
                    hint: "use \(quoted(text.uppercased()))")
            }
            return text
        }
    }
}
