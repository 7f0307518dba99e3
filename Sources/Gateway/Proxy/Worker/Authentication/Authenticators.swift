import HTTP
import Model
import Posix

/// The authenticators of one worker that have state. `Worker.identifyConsumer` lists all authenticators in order.
struct Authenticators: ~Copyable {
    var jwt: JWTAuthenticator
    let password: PasswordAuthenticator

    init(passwords: PasswordChecker, tokenKeys: JWKSFetcher) {
        jwt = JWTAuthenticator(keys: tokenKeys)
        password = PasswordAuthenticator(passwords)
    }
}

/// The input of an authenticator.
struct AuthenticationContext {
    let parsed: ParsedRequest
    let access: UnsafePointer<AccessRules>
    let consumers: ConsumerIndex
    let clientAddress: IPAddress
    let now: Instant
    /// The handle with which the request must be resumed if the authenticator returns `pending`.
    let suspension: SuspendedRequest
    /// Memory that the authenticator may overwrite.
    let scratch: UnsafeMutableRawBufferPointer
}

/// The decision of one authenticator.
enum AuthenticationResult {
    enum Failure {
        case noCredentials, invalidToken
        /// The forward-auth server denied the request with a 403.
        case forbidden
        /// The verifier is unreachable or overloaded.
        case unverifiable
    }

    case consumer(UnsafePointer<CompiledConsumer>)
    /// The decision takes time. The request is resumed once it is known.
    case pending
    /// The request fails, whatever other credentials it has.
    case rejected(Failure)
    /// The next authenticator decides. If none does, the request fails for this reason.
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
    /// The authenticated consumer. It is owned by `token` or by the table that routed the request.
    var consumer: UnsafePointer<CompiledConsumer>?
    /// The verified token that owns `consumer`, if any. It is retained until the request ends.
    var token: Unmanaged<VerifiedToken>?
    /// The result of the password check for which the request was suspended.
    var passwordVerdict = CredentialVerdict.unknown
    var forwardAuthVerdict = ForwardAuthVerdict.unknown
    /// The number of the route's token issuers for which a key refresh has already been tried or is unnecessary.
    var issuersChecked: UInt8 = 0
    /// The index of the token issuer whose keys the request is waiting for.
    var pendingIssuer: UInt8?
    /// Whether the keys of one of the route's token issuers could not be fetched.
    var hasIssuerFailed = false

    /// Records the result of the key refresh or password check for which the request was suspended.
    mutating func record(_ verdict: CredentialVerdict) {
        guard let issuer = pendingIssuer.take() else { return passwordVerdict = verdict }
        if verdict != .unknown { issuersChecked = issuer + 1 }
        if verdict == .unverifiable { hasIssuerFailed = true }
    }
}
