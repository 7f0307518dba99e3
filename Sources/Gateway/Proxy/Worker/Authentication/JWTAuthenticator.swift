import HTTP
import Model
import Posix
import Synchronization

/// Authenticates requests by a JSON Web Token in `Authorization: Bearer`.
struct JWTAuthenticator: ~Copyable {
    /// The longest time for which a verified token is trusted without verifying it again, in seconds.
    private static let maxCacheSeconds = 300.0

    private let keys: JWKSFetcher
    private var verified = VerifiedTokenCache()

    init(keys: JWKSFetcher) { self.keys = keys }

    /// Authenticates the request by its bearer JWT. An invalid token lets the next authenticator try, because it may be
    /// meant for another service.
    mutating func authenticate(
        _ context: AuthenticationContext, _ state: inout AuthenticationState, _ fields: borrowing HeaderFieldTable
    ) -> AuthenticationResult {
        guard !context.access.pointee.issuers.isEmpty,
            let presented = context.access.pointee.bearerToken(in: context.parsed.head, context.parsed.bytes, fields)
        else { return .notApplicable }
        let result: AuthenticationResult
        if let known = verified.find(presented.text, at: context.now),
            context.access.pointee.isCurrentEpoch(known.epoch)
        {
            result = Self.accept(known.token, &state)
        } else {
            // Verify a bearer token only if it contains a period. A JWT always does, and a consumer's API key never
            // does.
            result = presented.text.contains(.period) ? verify(presented.text, context, &state) : .notApplicable
        }
        if case .consumer = result { fields.drop(presented.field) }
        return result
    }

    private static func accept(_ token: Unmanaged<VerifiedToken>, _ state: inout AuthenticationState)
        -> AuthenticationResult
    {
        state.token = token.retain()
        return .consumer(token._withUnsafeGuaranteedRef { $0.consumer })
    }

    /// Verifies a JWT that is not in this worker's token cache. This runs inline, as it costs less than a TLS
    /// handshake. The request is suspended only if an issuer may have new keys, for one issuer at a time.
    @inline(never)
    private mutating func verify(
        _ text: UnsafeRawBufferPointer, _ context: AuthenticationContext, _ state: inout AuthenticationState
    ) -> AuthenticationResult {
        guard let token = JWT(text) else { return .declined(.invalidToken) }
        let (time, issuers) = (WallTime.now(), context.access.pointee.issuers)
        var issuerToRefresh: Int?
        for (index, reference) in issuers.enumerated() {
            let issuer = reference.takeUnretainedValue()
            let epoch = issuer.epoch.pointee.load(ordering: .acquiring)
            switch issuer.verdict(on: token, at: time) {
            case .valid(let identity):
                let entry = Unmanaged.passRetained(VerifiedToken(text, identity))
                defer { entry.release() }
                let secondsLeft =
                    identity.expiresAt + issuer.settings.leeway.seconds - Double(time.millisecondsSince1970) / 1000
                let lifetime = Nanoseconds.milliseconds(UInt64(max(0, min(secondsLeft, Self.maxCacheSeconds)) * 1000))
                verified.insert(entry, epoch: epoch, until: context.now + lifetime)
                return Self.accept(entry, &state)
            case .unknownKey: if issuerToRefresh == nil, index >= Int(state.issuersChecked) { issuerToRefresh = index }
            case .invalid: break
            }
        }
        guard let issuerToRefresh else { return .declined(state.hasIssuerFailed ? .unverifiable : .invalidToken) }
        guard keys.requestKeys(issuers[issuerToRefresh].takeUnretainedValue(), for: context.suspension) else {
            return .declined(.unverifiable)
        }
        state.pendingIssuer = UInt8(issuerToRefresh)
        return .pending
    }
}
