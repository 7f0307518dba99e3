import Configuration
import Convert
import Model
import Proxy
import Testing

/// The conversion of an OpenAPI document, with the gateway's router for its routes.
struct ConvertedAPI {
    static let schemes = """
        components:
          securitySchemes:
            password: { type: http, scheme: Basic }
            bearer: { type: http, scheme: bearer }
            jwt: { type: http, scheme: bearer, bearerFormat: JWT }
            header: { type: apiKey, in: header, name: X-Token }
            hostHeader: { type: apiKey, in: header, name: Host }
            query: { type: apiKey, in: query, name: key }
            cookie: { type: apiKey, in: cookie, name: key }
            digest: { type: http, scheme: digest }
            oauth: { type: oauth2, flows: {} }
            oidc: { type: openIdConnect, openIdConnectUrl: "https://id.example.org/.well-known/openid-configuration" }
            certificate: { type: mutualTLS }
            linked: { $ref: "#/components/securitySchemes/password" }
        """

    let conversion: Conversion
    let routes: [Route]
    private let router: StandaloneRouteMatcher

    init(bytes: [UInt8], _ configure: (inout OpenAPIOptions) -> Void = { _ in }) throws {
        var options = OpenAPIOptions()
        configure(&options)
        conversion = try Conversion(openAPI: bytes, path: "api.yaml", options: options)
        routes = try #require(conversion.loaded).value.routes
        router = StandaloneRouteMatcher(routes)
    }

    /// A document whose second line starts `text`, and which has all kinds of schemes.
    init(_ text: String, _ configure: (inout OpenAPIOptions) -> Void = { _ in }) throws {
        try self.init(bytes: Array("openapi: 3.1.0\n\(text)\n\(Self.schemes)\n".utf8), configure)
    }

    init(paths: String..., configure: (inout OpenAPIOptions) -> Void = { _ in }) throws {
        try self.init("paths:\n" + paths.map { "  \($0)" }.joined(separator: "\n"), configure)
    }

    func route(_ method: String, _ path: String, host: String = "a.example", headers: [String] = []) throws -> Route? {
        let request = try SyntheticRequest(method: method, url: "http://\(host)\(path)", headers: headers)
        return router.find(request).map { routes[$0.route] }
    }

    /// Returns the status of the gateway's own response, "open", or the route's `auth` and `consumers`.
    func outcome(_ method: String, _ path: String, host: String = "a.example", headers: [String] = []) throws -> String
    {
        guard let route = try route(method, path, host: host, headers: headers) else { return "no route" }
        if case .respond(let response) = route.action { return "\(response.status)" }
        let words = route.behavior.auth.map(\.description) + route.behavior.consumers
        return words.isEmpty ? "open" : words.joined(separator: " ")
    }

    var notes: String { (conversion.directives.flatMap(\.notes) + conversion.reminders).joined(separator: "\n") }
}
