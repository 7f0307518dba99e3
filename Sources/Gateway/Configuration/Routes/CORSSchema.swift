import HTTP
import Model
import Posix

extension Schema where Value == CORSPolicy? {
    static let cors = object(
        origins, methods, headers, exposed, credentials, maximumAge,
        make: { origins, methods, headers, exposed, credentials, maximumAge in
            CORSPolicy(
                origins: origins.contains(anyOrigin) ? .any : .only(origins.map(CORSPolicy.Origin.init)),
                methods: methods, headers: headers, exposedHeaders: exposed, credentials: credentials,
                maximumAge: maximumAge)
        }
    ).rule(
        at: "credentials", { $0.map { !$0.credentials || $0.origins != .any } ?? true },
        message: "with credentials, any website could act as the user", hint: "set origins"
    ).orShorthand(.boolean) { $0 ? CORSPolicy() : nil }.map(write: { _ in "false" }) { $0 }

    private static var origins: SchemaField<[String]> {
        .optional(
            "origins", .oneOrMore(.corsOrigin, upTo: 64), default: [anyOrigin],
            "Allowed origins (scheme, host and port). A leading `*.` matches all subdomains; \"*\" matches any origin."
        ).example("[\"https://shop.example.org\", \"https://*.example.com\"]")
    }

    private static var methods: SchemaField<[String]?> {
        .optional(
            "methods", Schema<[String]>.array(of: .method.distinct(), count: 1...32),
            "Allowed methods. Default: any method that the preflight request asks for."
        ).example("[\"GET\", \"POST\"]")
    }

    private static var headers: SchemaField<[String]?> {
        .optional(
            "headers", Schema<[String]>.array(of: .headerName().distinct(), count: 1...64),
            "Allowed request headers. Default: any headers that the preflight request asks for."
        ).example("[\"Content-Type\", \"X-Cart\"]")
    }

    private static var exposed: SchemaField<[String]> {
        .optional(
            "exposed", .array(of: .headerName().distinct(), count: 0...64), default: [],
            "Response headers that scripts can read in addition to the CORS-safelisted ones."
        ).example("[\"X-Total\"]")
    }

    private static var credentials: SchemaField<Bool> {
        .optional(
            "credentials", .boolean, default: false,
            "Allow cookies and other credentials. Needs an explicit list of origins."
        ).example("true")
    }

    private static var maximumAge: SchemaField<Nanoseconds> {
        .optional(
            "maximumAge", .duration(from: .zero, to: .seconds(86_400)), default: CORSPolicy.defaultMaximumAge,
            "How long browsers may cache the result of a preflight request."
        ).example("\"1h\"")
    }
}

private let anyOrigin = "*"

extension CORSPolicy.Origin {
    /// Creates an origin from text that `Schema.corsOrigin` has validated and normalized.
    fileprivate init(_ text: String) {
        guard let range = text.firstRange(of: "://*.") else {
            self = .exact(text)
            return
        }
        let dot = text.index(before: range.upperBound)
        self = .wildcard(scheme: text[..<range.lowerBound] + "://", suffix: String(text[dot...]))
    }
}

extension Schema where Value == String {
    /// The schema of an origin, which it normalizes to the form that browsers send.
    fileprivate static var corsOrigin: Schema {
        let expected =
            "an origin such as \"https://example.org\", \"https://*.example.org\" or \"http://localhost:3000\", or \"*\""
        return text(expected) { text throws(SchemaValueError) in
            if text == anyOrigin { return text }
            let invalid = SchemaValueError(message: "\(quoted(text)) is not an origin", hint: "use \(expected)")
            guard let range = text.firstRange(of: "://") else { throw invalid }
            let scheme = text[..<range.lowerBound].lowercased()
            var host = text[range.upperBound...].lowercased()
            let defaultPort = scheme == "https" ? ":443" : scheme == "http" ? ":80" : nil
            if let defaultPort, host.hasSuffix(defaultPort) { host.removeLast(defaultPort.count) }
            let baseHost = host.hasPrefix("*.") ? String(host.dropFirst(2)) : host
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
