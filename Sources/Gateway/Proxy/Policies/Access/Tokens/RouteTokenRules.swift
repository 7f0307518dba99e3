import HTTP
import Model
import Posix
import Synchronization

/// The JWT auth providers of a route, and where in a request their tokens may be.
struct RouteTokenRules {
    struct Provider {
        /// The reference is unretained, because the routing table keeps the issuer alive. It is nil in an explanation.
        let issuer: Unmanaged<JWTIssuer>?
        let epoch: UnsafeMutablePointer<Atomic<UInt64>>?
        /// The name of the cookie or query parameter with an equals sign, or empty if there is none.
        fileprivate let cookie: UnsafeRawBufferPointer
        fileprivate let parameter: UnsafeRawBufferPointer
        fileprivate let crossSiteRule: CrossSiteCookieRule
        let forwardsToken: Bool
        /// The `WWW-Authenticate` line for a token that lacks a scope (RFC 6750 section 3.1).
        let scopeChallenge: UnsafeRawBufferPointer

        /// Returns the token in this provider's query parameter or cookie.
        func embeddedToken(in head: RequestHead, _ source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable)
            -> UnsafeRawBufferPointer?
        {
            if !parameter.isEmpty, head.hasQuery,
                let token = PairList(query: source.bytes(in: head.query)).value(after: parameter)
            {
                return token
            }
            guard !cookie.isEmpty, crossSiteRule.admits(head, source, fields) else { return nil }
            return head.cookie(after: cookie, in: source, fields)?.withoutQuotes
        }
    }

    let providers: UnsafeBufferPointer<Provider>
    let forwardsAnyToken: Bool

    init(_ routeProviders: [AuthProvider], _ issuers: [String: JWTIssuer], cors: CORSPolicy?, in arena: MemoryArena) {
        providers = arena.copy(
            routeProviders.compactMap { provider -> Provider? in
                guard case .jwt(let settings) = provider.kind else { return nil }
                let issuer = issuers[provider.name]
                return Provider(
                    issuer: issuer.map { Unmanaged.passUnretained($0) }, epoch: issuer?.epoch,
                    cookie: arena.copy(settings.tokenCookie.map { "\($0)=" } ?? ""),
                    parameter: arena.copy(settings.tokenQuery.map { "\($0)=" } ?? ""),
                    crossSiteRule: CrossSiteCookieRule(settings.tokenCookie == nil ? nil : cors, in: arena),
                    forwardsToken: settings.forwardsToken, scopeChallenge: arena.copy(settings.scopeChallenge))
            })
        forwardsAnyToken = providers.contains(where: \.forwardsToken)
    }

    /// Returns the request's bearer token and the index of the `Authorization` field that carries it.
    static func bearerToken(
        in head: RequestHead, _ source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable
    ) -> (field: Int, text: UnsafeRawBufferPointer)? {
        for index in 0..<head.fieldCount where source.equalsIgnoringCase(fields[index].name, "authorization") {
            guard let text = source.credentials(in: fields[index].value, after: "bearer "),
                1...JWT.maxLength ~= text.count
            else { continue }
            return (index, text)
        }
        return nil
    }
}

extension JWTSettings {
    fileprivate var scopeChallenge: String {
        // Any one of a condition's scopes is enough, whereas a client would request all that the challenge lists.
        let scopes = conditions.filter { JWTClaims.isScope($0.claim) }.compactMap(\.values.first).joined(separator: " ")
        let isQuotable = scopes.utf8.allSatisfy { 0x20..<0x7f ~= $0 && $0 != 0x22 && $0 != 0x5c }
        let parameter = isQuotable ? ", scope=\"\(scopes)\"" : ""
        return "WWW-Authenticate: Bearer realm=\"gwnode\", error=\"insufficient_scope\"\(parameter)\r\n"
    }
}
