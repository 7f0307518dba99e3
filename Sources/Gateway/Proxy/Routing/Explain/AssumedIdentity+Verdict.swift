import HTTP
import Model
import Posix

extension AssumedIdentity {
    /// What the auth methods of a route make of an identity. Whether it may use the route is decided afterwards.
    enum Verdict {
        case storedConsumer(String)
        case asserted(AuthenticatedIdentity)
        /// The provider refuses a token with these claims.
        case refused(provider: String, JWTClaimError, LocalResponse)
    }

    /// The reason why no client of a route can have an identity.
    struct Misfit: Error {
        let reason: String
    }

    /// The name of a client that is known only by its groups or claims.
    private static let unnamed: String = "someone"
    private static let bearerLine: String = "Authorization: Bearer TOKEN\r\n"

    /// - Parameter providers: The providers that `auth` names.
    func verdict(of auth: [AuthMethod], _ providers: [AuthProvider]) throws(Misfit) -> Verdict {
        try checkNames()
        let name: String? = consumer.map { consumer in
            consumer.firstIndex(of: "/").map { String(consumer[$0...].dropFirst()) } ?? consumer
        }
        guard let provider = try source(among: auth, providers) else { return .storedConsumer(name ?? Self.unnamed) }
        switch provider.kind {
        case .key: return .storedConsumer(name ?? Self.unnamed)
        case .forward(let settings): return .asserted(try identity(name ?? Self.unnamed, by: provider.name, settings))
        case .jwt(let settings):
            return try verdict(on: name, by: provider.name, settings, forwardsToken: settings.forwardsToken) { error in
                error.isAboutScope ? .consumerRefused : .unauthenticated
            }
        case .oidc(let settings):
            let forwardsToken: Bool = settings.forwardedToken != nil
            return try verdict(on: name, by: provider.name, settings.idToken, forwardsToken: forwardsToken) { _ in
                .consumerRefused
            }
        }
    }

    private func checkNames() throws(Misfit) {
        for name in (consumer.map { [$0] } ?? []) + (groups ?? [])
        where !AuthenticatedIdentity.isValidHeaderValue(name, limit: AuthenticatedIdentity.Limit.textBytes)
            || ConsumerSelector(name) != .consumer(name)
        {
            throw Misfit(reason: "\(quoted(name)) is not the name of a consumer or group; write groups without group:")
        }
    }

    /// Returns the only provider that can vouch for this identity, or nil if it is a stored consumer.
    private func source(among auth: [AuthMethod], _ providers: [AuthProvider]) throws(Misfit) -> AuthProvider? {
        let asserting: [AuthProvider] = providers.filter(\.assertsIdentities)
        let takesStored: Bool = auth.count > asserting.count
        let sources: [AuthProvider?] = (takesStored ? [nil] : []) + asserting
        let fitting: [AuthProvider?] = sources.filter { source in
            if claims != nil, source?.readsClaims != true { return false }
            guard let consumer else { return true }
            return source?.name == (consumer.contains("/") ? ConsumerSelector.provider(of: consumer) : nil)
        }
        if fitting.count == 1 { return fitting[0] }
        let forms: [String] = sources.map { source in
            (source.map { "\($0.name)/NAME" } ?? "NAME") + (source?.readsClaims == true ? "" : " without claims")
        }
        throw Misfit(
            reason: "\(fitting.isEmpty ? "none" : "more than one") of the route's auth methods fits this identity; "
                + "give the consumer as \(forms.joined(separator: ", or "))")
    }

    private func identity(_ name: String, by provider: String, _ settings: ForwardAuthSettings) throws(Misfit)
        -> AuthenticatedIdentity
    {
        guard groups?.isEmpty != false || settings.groupsHeader != nil else {
            throw Misfit(reason: "\(provider) has no groupsHeader, so its clients have no groups")
        }
        let header: String? = settings.copyHeaders.first
        return AuthenticatedIdentity(
            name: header == nil ? provider : "\(provider)/\(name)", groups: groups ?? [],
            headerLines: header.map { "\($0): \(name)\r\n" } ?? "", expiresAt: 0)
    }

    private func verdict(
        on name: String?, by provider: String, _ settings: JWTSettings, forwardsToken: Bool,
        refusal: (JWTClaimError) -> LocalResponse
    ) throws(Misfit) -> Verdict {
        let claims: JWTClaims = try completeClaims(of: name, for: provider, settings)
        do throws(JWTClaimError) {
            var identity: AuthenticatedIdentity = try settings.identity(of: claims, by: provider, at: .now())
            if forwardsToken { identity.headerLines += Self.bearerLine }
            return .asserted(identity)
        } catch {
            return .refused(provider: provider, error, refusal(error))
        }
    }

    /// Adds the name, the groups, and what every valid token of the provider has. The provider's own conditions on
    /// claims are left to the user, because they are what a test is about.
    private func completeClaims(of name: String?, for provider: String, _ settings: JWTSettings) throws(Misfit)
        -> JWTClaims
    {
        let given: JWTClaims = JWTClaims(claims ?? [:])!
        if let name, let claimed = given.strings(settings.consumerClaim).first, claimed != name {
            throw Misfit(reason: "the consumer and the claim \(settings.consumerClaim) differ; give only one of them")
        }
        var added: [String: JSONValue] = ["exp": .integer(Int.max)]
        added["iss"] = settings.issuer.map { .string($0) }
        added["aud"] = settings.audiences.first.map { .string($0) }
        added[settings.consumerClaim] = .string(name ?? Self.unnamed)
        if let groups, !groups.isEmpty {
            guard let claim = settings.groupsClaim else {
                throw Misfit(reason: "\(provider) has no groupsClaim, so its clients have no groups")
            }
            guard given[claim] == nil else {
                throw Misfit(reason: "the claim \(claim) has the groups already; give only one of them")
            }
            added[claim] = .array(groups.map { .string($0) })
        }
        return given.supplemented(by: JWTClaims(JSONValue(members: added.filter { given[$0.key] == nil }))!)
    }
}

extension AuthProvider {
    fileprivate var assertsIdentities: Bool {
        if case .key = kind { false } else { true }
    }

    fileprivate var readsClaims: Bool {
        switch kind {
        case .jwt, .oidc: true
        case .key, .forward: false
        }
    }
}
