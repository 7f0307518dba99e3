import Configuration
import HTTP
import Model

/// A Security Scheme Object, reduced to the way in which the gateway can check it.
enum OpenAPIScheme {
    case password
    /// A bearer token that is not known to be a JWT, and is therefore taken for a consumer's API key.
    case bearerKey
    case headerKey(header: String)
    case token(issuer: String?)
    /// The reason completes a sentence that starts with the scheme's name.
    case unsupported(reason: String)

    static let undefined: OpenAPIScheme = .unsupported(reason: "is not defined in components.securitySchemes")

    init(_ value: JSON5Value, _ reader: OpenAPIReader) throws(SourceError) {
        let object: OpenAPIObject = try reader.object(value, "a security scheme")
        switch try reader.text("type", in: object) {
        case "apiKey":
            self.init(key: try reader.text("name", in: object), in: try reader.text("in", in: object))
        case "http":
            self.init(http: try reader.text("scheme", in: object), format: try reader.text("bearerFormat", in: object))
        case "oauth2": self = .token(issuer: nil)
        case "openIdConnect":
            let issuer: String? = try reader.text("openIdConnectUrl", in: object)?.removing(
                suffix: "/.well-known/openid-configuration")
            self = .token(issuer: issuer.flatMap { url in url.utf8.count <= 256 && HTTPURL(url) != nil ? url : nil })
        case "mutualTLS": self = .unsupported(reason: "is a client certificate, which only a listener can ask for")
        default: self = .unsupported(reason: "has no known type")
        }
    }

    private init(key name: String?, in place: String?) {
        guard place == "header" else {
            self = .unsupported(reason: "is a key that is not in a header")
            return
        }
        guard let name, 1...64 ~= name.utf8.count, name.utf8.allSatisfy(ASCIICharacterSet.token.contains),
            HeaderEdits.isEditableInRequests(name)
        else {
            self = .unsupported(reason: "is a key in a header that cannot carry one")
            return
        }
        self = .headerKey(header: name)
    }

    private init(http scheme: String?, format: String?) {
        switch scheme?.lowercased() {
        case "basic": self = .password
        case "bearer": self = format?.lowercased().contains("jwt") == true ? .token(issuer: nil) : .bearerKey
        default: self = .unsupported(reason: "is an HTTP scheme other than basic and bearer")
        }
    }
}
