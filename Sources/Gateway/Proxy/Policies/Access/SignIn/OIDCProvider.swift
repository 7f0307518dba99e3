import HTTP
import Model
import Posix

/// Signs browsers in and out at one issuer, by the authorization code flow with PKCE.
struct OIDCProvider: Sendable {
    enum Step {
        case respond(SignInResponse)
        /// The response needs requests to the issuer, which block.
        case contactIssuer(@Sendable () -> SignInResponse)
    }

    let name: String
    let settings: OIDCSettings
    let discovery: OIDCDiscovery
    /// Nil if this node lacks the cluster's key.
    let sealer: SignInSealer?

    init(name: String, _ settings: OIDCSettings) {
        self.name = name
        self.settings = settings
        discovery = OIDCDiscovery(provider: name, settings)
        sealer = SignInSealer(provider: name, settings)
    }

    /// Sends a browser to the issuer.
    func start(_ request: SignInRequest) -> Step {
        guard let sealer, hasClientSecret else { return .respond(.unavailable) }
        return withIssuer { issuer in
            let attempt = SignInAttempt(
                browserID: request.browserID ?? SignInSealer.randomText(), target: request.target, at: .now())
            guard let issuer, let state = sealer.seal(attempt, for: .attempt(origin: request.origin)) else {
                return .unavailable
            }
            let challenge = Base64.url.encode(SignInSealer.sha256(Array(attempt.verifier.utf8)))
            return SignInResponse(
                redirectingTo: issuer.authorizationEndpoint,
                [
                    ("response_type", "code"), ("client_id", settings.clientID),
                    ("redirect_uri", redirectURI(for: request)), ("scope", settings.scopes.joined(separator: " ")),
                    ("state", state), ("nonce", attempt.nonce), ("code_challenge", challenge),
                    ("code_challenge_method", "S256"),
                ], cookieLines: request.browserID == nil ? request.cookies.setting(browserID: attempt.browserID) : "")
        }
    }

    /// Handles a browser that returns from the issuer.
    ///
    /// - Parameter signOutSerial: The serial number of the latest sign-out.
    func complete(_ request: SignInRequest, hasSession: Bool, signOutSerial: Int64) -> Step {
        guard let sealer, hasClientSecret else { return .respond(.unavailable) }
        guard let state = request.parameter("state"),
            let attempt = sealer.open(SignInAttempt.self, state.utf8, for: .attempt(origin: request.origin))
        else { return .respond(SignInResponse(.signIn(.invalidState))) }
        // The URL is absolute, because browsers would take a path that starts with two slashes for another host.
        let page = request.origin + attempt.target
        if hasSession { return .respond(SignInResponse(redirectingTo: page)) }
        guard let browserID = request.browserID else { return .respond(SignInResponse(.signIn(.cookieMissing))) }
        // Tabs that start at once may each get an ID, of which the browser keeps one. The others start again.
        guard browserID == attempt.browserID, WallTime.now() < attempt.startedAt + SignInAttempt.lifetime else {
            return .respond(SignInResponse(redirectingTo: page))
        }
        // RFC 9207 section 2.4.
        if let issuer = request.parameter("iss"), !issuer.equalsExactly(settings.issuer) {
            return .respond(refuse(SignInError(.invalidState, "the response is from the issuer \(quoted(issuer))")))
        }
        guard let code = request.parameter("code"), !code.isEmpty else {
            let reasons = ["error", "error_description"].compactMap(request.parameter).map { quoted($0) }
            return .respond(
                refuse(SignInError(.refusedByIssuer, "the issuer refused: \(reasons.joined(separator: ", "))")))
        }
        return .contactIssuer {
            guard let issuer = discovery.issuer ?? discovery.discover() else { return .unavailable }
            if issuer.metadata.namesItselfInResponses, request.parameter("iss") == nil {
                return refuse(SignInError(.invalidState, "the response lacks the `iss` that the issuer promises"))
            }
            do throws(SignInError) {
                let identity = try OIDCCodeExchange(provider: name, settings: settings, issuer: issuer).identity(
                    for: code, of: attempt, redirectURI: redirectURI(for: request)
                ) { discovery.discover() }
                discovery.recordSuccess()
                let session = SignInSession(identity, at: .now(), signOutSerial: signOutSerial)
                return SignInResponse(redirectingTo: page, cookieLines: try cookieLines(of: session, sealer, request))
            } catch { return refuse(error) }
        }
    }

    /// Removes the session's cookies, and ends the browser's session at the issuer (OpenID Connect RP-Initiated Logout).
    func signOut(_ request: SignInRequest) -> Step {
        let page = settings.afterSignOut.map { $0.hasPrefix("/") ? request.origin + $0 : $0 }
        let lines = request.cookies.removingSession
        let local =
            page.map { SignInResponse(redirectingTo: $0, cookieLines: lines) }
            ?? SignInResponse(.signIn(.signedOut), cookieLines: lines)
        guard settings.signsOutAtIssuer else { return .respond(local) }
        return withIssuer { issuer in
            guard let endpoint = issuer?.metadata.endSessionEndpoint else { return local }
            var parameters = [(name: "client_id", value: settings.clientID)]
            if let page { parameters.append(("post_logout_redirect_uri", page)) }
            return SignInResponse(redirectingTo: endpoint, parameters, cookieLines: lines)
        }
    }

    private var hasClientSecret: Bool { settings.clientSecret.map { $0.value != nil } ?? true }

    private func redirectURI(for request: SignInRequest) -> String {
        request.origin + OIDCSettings.callbackPath(of: name)
    }

    /// Responds at once, unless the first discovery has not ended yet.
    private func withIssuer(_ respond: @escaping @Sendable (OIDCIssuer?) -> SignInResponse) -> Step {
        if let issuer = discovery.issuer { return .respond(respond(issuer)) }
        if discovery.hasFailed { return .respond(respond(nil)) }
        return .contactIssuer { respond(discovery.issuer ?? discovery.discover()) }
    }

    private func cookieLines(of session: SignInSession, _ sealer: SignInSealer, _ request: SignInRequest)
        throws(SignInError) -> String
    {
        guard let text = sealer.seal(session, for: .session(host: request.host, isSecure: request.isSecure)),
            let lines = request.cookies.setting(session: text, lifetime: settings.sessionLifetime)
        else {
            throw SignInError(
                .sessionTooLarge,
                "the groups and claimHeaders of \(quoted(session.identity.name)) exceed 11 KB; have the issuer send fewer"
            )
        }
        return lines
    }

    private func refuse(_ error: SignInError) -> SignInResponse {
        discovery.record(error)
        return SignInResponse(.signIn(error.result))
    }
}
