/// The proof that this gateway serves a name, as an ACME server asks for it.
package struct ACMEChallenge: Equatable, Sendable {
    /// The raw value is the name in RFC 8555 and RFC 8737.
    package enum Kind: String, Hashable, Sendable, CaseIterable {
        /// By an answer to a request at port 80.
        case http = "http-01"
        /// By the certificate of a handshake at port 443.
        case tls = "tls-alpn-01"
    }

    package var kind: Kind
    package var token: String
    /// What is shown. It is no secret.
    package var authorization: String

    package init(kind: Kind, token: String, authorization: String) {
        self.kind = kind
        self.token = token
        self.authorization = authorization
    }

    /// Of a token, as RFC 8555 section 8.1 has it.
    static func isToken(_ text: String) -> Bool {
        1...256 ~= text.utf8.count
            && text.utf8.allSatisfy { $0.isASCIILetterOrDigit || $0 == UInt8(ascii: "-") || $0 == UInt8(ascii: "_") }
    }

    /// By which nodes tell each other that they show it.
    package var mark: UInt64 { StableHash.hash(authorization) }

    /// Shows it to whoever asks for it over HTTP. A route of one host would keep the host's requests from others.
    fileprivate var route: Route {
        var route = Route(
            name: "acme-challenge", paths: ["/.well-known/acme-challenge/\(token)"], pathType: .exact, everyHost: true,
            action: .respond(RouteResponse(body: RequestText(authorization), type: "application/octet-stream")))
        route.precedesRedirects = true
        return route
    }
}

extension GatewayConfiguration {
    /// The same with the answer to a challenge.
    package func answering(_ challenge: ACMEChallenge?) -> GatewayConfiguration {
        guard let challenge, challenge.kind == .http else { return self }
        var configuration = self
        configuration.routes.append(challenge.route)
        return configuration
    }
}
