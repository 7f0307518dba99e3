import HTTP
import Model
import Posix

/// The authenticators of one worker that have state. `Worker.identifyConsumer` lists all authenticators in order.
struct Authenticators: ~Copyable {
    var jwt: JWTAuthenticator
    let password: PasswordAuthenticator
    var session: SessionAuthenticator

    init(passwords: PasswordChecker, tokenKeys: JWKSFetcher, signIn: SignInService) {
        session = SessionAuthenticator(signIn)
        jwt = JWTAuthenticator(keys: tokenKeys)
        password = PasswordAuthenticator(passwords)
    }
}

/// The request and the route's access rules, as an authenticator for API keys, passwords or JWTs gets them.
struct AuthenticationContext {
    let parsed: ParsedRequest
    let access: UnsafePointer<RouteAuthRules>
    let consumers: APIConsumerLookupTables
    let clientAddress: IPAddress
    /// Whether the route has an OpenID Connect provider and the client uses HTTPS.
    let usesSecureCookies: Bool
    let now: Instant
    /// The handle with which the request must be resumed if the authenticator returns `pending`.
    let suspension: SuspendedRequestHandle
    /// Memory that the authenticator may overwrite.
    let scratch: UnsafeMutableRawBufferPointer

    /// Says what was wrong with the credentials. Only operators are told, because it would help a client to guess.
    func note(on failure: AuthenticationResult.Failure, _ fields: borrowing HeaderFieldTable) -> StaticString {
        if case .invalidToken(let note) = failure { return note }
        if access.pointee.hasAPIKey(parsed.head, parsed.bytes, fields) { return "the API key belongs to no consumer" }
        let name: StaticString = "authorization"
        return parsed.head.value(of: name.buffer, in: parsed.bytes, fields) == nil
            ? "the request has no credentials that the route accepts"
            : "the credentials in Authorization are wrong, or the route does not accept their kind"
    }
}

/// The decision of one authenticator.
enum AuthenticationResult {
    enum Failure {
        case noCredentials
        case invalidToken(note: StaticString)
        /// The token of the route's JWT provider with this index lacks a scope.
        case insufficientScope(provider: UInt8)
        /// The response is decided, and its header lines are in `AuthenticationState.responseLines`.
        case decided(LocalResponse)
        /// The credential cannot be checked, because the forward-auth server or the JWT issuer is unreachable, or too
        /// many checks are queued.
        case unverifiable
    }

    case consumer(UnsafePointer<CompiledAPIConsumer>)
    /// The authenticator cannot decide yet, for example because it is hashing a password. The request is suspended and
    /// resumed once the result is known.
    case pending
    /// Authentication fails, whatever other credentials the request has.
    case rejected(Failure)
    /// This authenticator has not identified the client, so the next one is tried. If none does, authentication fails
    /// for this reason.
    case declined(Failure)

    static var notApplicable: AuthenticationResult { .declined(.noCredentials) }

    /// Returns this result, or the result of the next authenticator if this one has declined.
    @inline(__always)
    func or(_ next: @autoclosure () -> AuthenticationResult) -> AuthenticationResult {
        guard case .declined = self else { return self }
        let result = next()
        if case .declined(.noCredentials) = result { return self }
        return result
    }
}

/// The progress of authenticating one request.
struct AuthenticationState {
    /// The authenticated consumer. Its memory is owned by `token` or by the routing table that matched the request.
    var consumer: UnsafePointer<CompiledAPIConsumer>?
    /// The verified token that owns `consumer`, if any. It is retained until the request ends.
    var token: Unmanaged<VerifiedToken>?
    /// The API key that has identified `consumer`, if one has.
    var key: PresentedKey?
    /// See `Admission.Credential.password`.
    var passwordHashID: UInt64 = 0
    /// The header lines that authentication adds to the client's response, such as an auth server's `Set-Cookie`.
    var responseLines = PooledBuffer.none
    /// The result of the password check for which the request was suspended.
    var passwordVerdict = CredentialVerdict.unknown
    var forwardAuthVerdict = ForwardAuthVerdict.unknown
    /// The response to a step of a sign-in or sign-out, once it is known.
    var signInResponse: LocalResponse?
    /// The links, in HTML, with which the error page of a sign-in ends.
    var signInLinks = PooledBuffer.none
    /// The number of the route's JWT issuers whose keys have already been refreshed for this request, or need no
    /// refresh.
    var issuersChecked: UInt8 = 0
    /// The index of the token issuer whose keys the request is waiting for.
    var pendingIssuer: UInt8?
    /// Whether the keys of one of the route's token issuers could not be fetched.
    var hasIssuerFailed = false

    /// The verified token if backends receive it, or else an empty buffer.
    var forwardedToken: UnsafeRawBufferPointer {
        token?._withUnsafeGuaranteedRef { $0.isForwarded ? $0.text : .empty } ?? .empty
    }

    /// The session that has identified the client, if one has.
    var session: OpenedSession? { token?.takeUnretainedValue().session }

    /// The forward-auth server's decision on a resumed request, or `notApplicable` if it has not been queried yet.
    var forwardAuthResult: AuthenticationResult {
        if let token { return .consumer(token._withUnsafeGuaranteedRef { $0.consumer }) }
        return switch forwardAuthVerdict {
        case .unknown: .notApplicable
        case .unauthenticated: .rejected(.noCredentials)
        case .decided(let response): .rejected(.decided(response))
        case .unverifiable: .rejected(.unverifiable)
        }
    }

    /// Retains a verified token for the request, and returns its consumer.
    mutating func accept(_ token: Unmanaged<VerifiedToken>) -> AuthenticationResult {
        self.token = token.retain()
        return .consumer(token._withUnsafeGuaranteedRef { $0.consumer })
    }

    /// Records the result of the JWKS fetch or password check for which the request was suspended.
    mutating func record(_ verdict: CredentialVerdict) {
        guard let issuer = pendingIssuer.take() else { return passwordVerdict = verdict }
        if verdict != .unknown { issuersChecked = issuer + 1 }
        if verdict == .unverifiable { hasIssuerFailed = true }
    }
}
