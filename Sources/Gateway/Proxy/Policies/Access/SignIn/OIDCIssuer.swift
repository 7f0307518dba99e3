import HTTP
import Model
import Posix

/// The endpoints and keys of an OpenID Connect issuer at one time.
struct OIDCIssuer: Sendable {
    let metadata: OIDCProviderMetadata
    let authorizationEndpoint: HTTPURL
    let tokenEndpoint: HTTPURL
    let keys: JWTVerificationKeySet

    /// Fetches the discovery document and the keys. This blocks.
    init(discovering settings: OIDCSettings) throws(IssuerError) {
        let (client, location) = (
            IssuerClient(authority: settings.idToken.authority), OIDCProviderMetadata.location(of: settings.issuer)
        )
        metadata = try client.metadata(at: location)
        guard metadata.issuer.equalsExactly(settings.issuer) else {
            throw IssuerError("\(location) names the issuer \(quoted(metadata.issuer)); use exactly that as issuer")
        }
        guard let authorization = metadata.authorizationEndpoint, let token = metadata.tokenEndpoint else {
            throw IssuerError("\(location) lacks authorization_endpoint or token_endpoint")
        }
        (authorizationEndpoint, tokenEndpoint) = (authorization, token)
        let document = try client.keys(at: metadata.keys.description)
        do throws(JWTVerificationKeyError) { keys = try JWTVerificationKeySet(reading: document) } catch {
            throw IssuerError("\(metadata.keys): \(error)")
        }
    }

    func hasSigned(_ token: JWT) -> Bool {
        keys.verify(token.signature, of: token.signingInput, by: token.algorithm, keyID: token.keyID)
    }
}

/// The reason why a sign-in has failed.
struct SignInError: Error {
    /// The message for the browser.
    let result: SignInResult
    /// The message for the operator.
    let detail: String
    /// Whether other sign-ins will fail too. It is false for anything that a browser could have caused.
    var isProblem = false

    init(_ result: SignInResult, _ detail: String) { (self.result, self.detail) = (result, detail) }

    static func problem(_ result: SignInResult, _ detail: String) -> SignInError {
        var error = SignInError(result, detail)
        error.isProblem = true
        return error
    }
}

/// Exchanges an authorization code for a person's identity (OpenID Connect Core 1.0, section 3.1.3). This blocks.
struct OIDCCodeExchange {
    let provider: String
    let settings: OIDCSettings
    let issuer: OIDCIssuer

    /// - Parameter rediscover: Fetches the issuer's keys again, in case it has changed them.
    func identity(
        for code: String, of attempt: SignInAttempt, redirectURI: String, rediscover: () -> OIDCIssuer?
    ) throws(SignInError) -> AuthenticatedIdentity {
        let tokens = try requestTokens([
            ("grant_type", "authorization_code"), ("code", code), ("redirect_uri", redirectURI),
            ("code_verifier", attempt.verifier),
        ])
        guard let text = tokens["id_token"]?.string, let token = JWT(Array(text.utf8)) else {
            // A browser can remove the scope `openid` from the authorization request.
            throw SignInError(.invalidIDToken, "\(issuer.tokenEndpoint) returned no signed ID token of at most 16 KiB")
        }
        guard settings.idToken.algorithms.contains(token.algorithm) else {
            throw .problem(
                .invalidIDToken, "ID tokens use \(token.algorithm.rawValue); give the client a key pair such as RS256")
        }
        guard issuer.hasSigned(token) || rediscover()?.hasSigned(token) == true else {
            throw .problem(.invalidIDToken, "no key in \(issuer.metadata.keys) verifies the ID token")
        }
        try check(token.claims, for: attempt)
        let claims = try completed(token.claims, accessToken: tokens["access_token"]?.string)
        do throws(JWTClaimError) { return try settings.idToken.identity(of: claims, by: provider, at: .now()) } catch {
            throw SignInError(
                error == .unverifiedEmail ? .unverifiedEmail : .notAdmitted,
                "the account \(quoted(claims["sub"]?.string ?? "")) is refused: \(error)")
        }
    }

    private func requestTokens(_ parameters: [(name: String, value: String)]) throws(SignInError) -> JSONValue {
        var (form, fields) = (parameters, [("Content-Type", "application/x-www-form-urlencoded")])
        if let secret = settings.clientSecret?.value, !issuer.metadata.takesSecretInBody {
            let pair = [settings.clientID, secret].map { SignInRequest.escaped($0.utf8, as: .queryParameter) }
            fields.append(("Authorization", "Basic " + Base64.standard.encode(Array(pair.joined(separator: ":").utf8))))
        } else {
            form.append(("client_id", settings.clientID))
            if let secret = settings.clientSecret?.value { form.append(("client_secret", secret)) }
        }
        let response = try send(
            HTTPClientRequest(.post, issuer.tokenEndpoint, fields: fields, body: Array(SignInRequest.form(form).utf8)))
        let document = JSONValue(response.body)
        if response.status == 200, let document { return document }
        let code = document?["error"]?.string
        let detail = "\(issuer.tokenEndpoint) returned \(response.status) \(quoted(code ?? ""))"
        if response.status == 401 || code == "invalid_client" || code == "unauthorized_client" {
            throw .problem(.issuerFailed, "\(detail); check clientId and clientSecret")
        }
        throw response.status == 400 || response.status == 403
            ? SignInError(.codeRejected, detail) : .problem(.issuerFailed, detail)
    }

    /// Checks that an ID token was issued for this attempt (section 3.1.3.7).
    private func check(_ claims: JWTClaims, for attempt: SignInAttempt) throws(SignInError) {
        guard claims["nonce"]?.string?.equalsExactly(attempt.nonce) == true else {
            throw SignInError(.invalidIDToken, "the ID token belongs to another sign-in (`nonce`)")
        }
        do throws(JWTClaimError) { _ = try settings.idToken.checkValidity(of: claims, at: .now()) } catch {
            let hint =
                error == .expired || error == .notYetValid ? "; compare the clocks of this node and the issuer" : ""
            throw .problem(.invalidIDToken, "the ID token is refused: \(error)\(hint)")
        }
        guard claims["azp"].map({ $0.string?.equalsExactly(settings.clientID) == true }) ?? true else {
            throw SignInError(.invalidIDToken, "the ID token was issued to another client (`azp`)")
        }
        guard claims["azp"] != nil || claims.strings("aud").allSatisfy({ $0.equalsExactly(settings.clientID) }) else {
            throw SignInError(.invalidIDToken, "the ID token is also for other clients (`aud`), and has no `azp`")
        }
    }

    /// Adds the claims of the UserInfo endpoint if the ID token lacks one that the settings name, because many issuers
    /// put groups and addresses only there (section 5.4).
    private func completed(_ claims: JWTClaims, accessToken: String?) throws(SignInError) -> JWTClaims {
        let rules = settings.idToken
        let names = rules.accessClaims + rules.headers.map(\.claim)
        let lacksClaim = names.contains { claims[$0] == nil }
        let lacksVerification =
            claims["email_verified"] == nil && issuer.metadata.mayVerifyEmail
            && names.contains(where: rules.needsVerification)
        guard lacksClaim || lacksVerification, let endpoint = issuer.metadata.userInfoEndpoint,
            let accessToken, accessToken.utf8.allSatisfy({ 0x21...0x7e ~= $0 })
        else { return claims }
        let response = try send(HTTPClientRequest(.get, endpoint, fields: [("Authorization", "Bearer \(accessToken)")]))
        // `email_verified` is optional, and some issuers do not let every client use UserInfo.
        if !lacksClaim, [401, 403, 404].contains(response.status) { return claims }
        guard response.status == 200, let more = JSONValue(response.body).flatMap({ JWTClaims($0) }) else {
            throw .problem(.issuerFailed, "\(endpoint) returned \(response.status) and no claims in JSON")
        }
        guard let subject = claims["sub"]?.string, more["sub"]?.string?.equalsExactly(subject) == true else {
            throw .problem(.invalidIDToken, "\(endpoint) describes another account (`sub`)")
        }
        return claims.supplemented(by: more)
    }

    private func send(_ request: HTTPClientRequest) throws(SignInError) -> HTTPClientResponse {
        do throws(IssuerError) { return try IssuerClient(authority: settings.idToken.authority).send(request) } catch {
            throw .problem(.issuerFailed, "\(error)")
        }
    }
}
