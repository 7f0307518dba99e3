import HTTP
import Model
import Posix

/// The requests with which a browser signs in and out by OpenID Connect. They are rare, and may allocate.
extension Worker where E: ~Copyable {
    /// Sends a browser without a session to the issuer, or handles its request for one of the provider's endpoints.
    @inline(never)
    mutating func runSignIn(
        _ signIn: UnsafePointer<CompiledSignIn>, at endpoint: CompiledSignIn.Endpoint?,
        _ context: AuthenticationContext,
        _ request: UnsafeMutablePointer<Request>
    ) -> StepResult {
        if let response = request.pointee.steps.authentication.signInResponse { return .respond(with: response) }
        if context.parsed.head.authority.isEmpty { return .respond(.invalidRequest(.missingHost)) }
        let service = authenticators.session.service
        guard let provider = service.provider(named: signIn.pointee.name) else {
            return .respond(with: .authUnavailable)
        }
        let browser = SignInRequest(
            context.parsed, fields, from: context.clientAddress, isSecure: context.usesSecureCookies,
            provider: provider.name)
        let step: OIDCProvider.Step
        switch endpoint {
        case nil: step = provider.start(browser)
        case .signOut: step = provider.signOut(browser)
        case .callback:
            var state = AuthenticationState()
            _ = authenticators.session.authenticate(context, &state, fields)
            defer { state.token?.release() }
            step = provider.complete(browser, hasSession: state.token != nil, signOutSerial: service.signOutSerial)
        }
        switch step {
        case .respond(let response):
            record(response, for: request)
            return .respond(with: response.response)
        case .contactIssuer(let work):
            let isWaiting = service.submit(work, to: provider, from: browser.client, resuming: context.suspension)
            return isWaiting ? .suspend(context.suspension) : .respond(with: .authUnavailable)
        }
    }

    mutating func record(_ response: SignInResponse, for request: UnsafeMutablePointer<Request>) {
        request.pointee.steps.authentication.signInResponse = response.response
        Array(response.headerLines.utf8).withUnsafeBytes { addResponseLines($0, to: request) }
    }
}
