import HTTP
import Model

extension GatewayConfiguration {
    /// Warnings about rate limits that count by a header that a route strips. On such a route, the limit counts by
    /// client address instead.
    package var strippedRateLimitHeaderWarnings: [String] {
        rateLimits.compactMap { limit in
            guard case .header(let name) = limit.keySource else { return nil }
            let causes = routes.lazy.filter { $0.behavior.rateLimits.contains(limit.name) }.compactMap { route in
                reasonForStripping(of: name, by: route.behavior).map { "on route \(route.label), because \($0)" }
            }
            return causes.first.map { "rate limit \(limit.name) counts by address instead of \(name) \($0)" }
        }
    }

    private func reasonForStripping(of name: String, by behavior: RouteBehavior) -> String? {
        func isAmong(_ names: [String]) -> Bool { names.contains { $0.lowercased() == name.lowercased() } }
        let edits = behavior.requestHeaders
        let identity = behavior.auth.isEmpty ? [] : AuthMethod.consumerHeaders
        if isAmong((edits.set + edits.add).map(\.name) + identity + behavior.ownIdentityHeaders(of: authProviders)) {
            return nil
        }
        if isAmong(edits.remove) {
            return "requestHeaders removes that header; stop removing it, or count by something else"
        }
        if isAmong(behavior.foreignIdentityHeaders(of: authProviders)) {
            return "only an auth provider may set that header; add it to requestHeaders.keep"
        }
        if lacksKeep(for: name, in: behavior) {
            return "a trusted proxy may relay that header from its clients; add it to requestHeaders.keep"
        }
        let trustsProxies = trustsProxies(with: .xForwardedFor)
        guard KnownField.named(name) == .proxyAsserted, ProxyAssertedField.needsTrustedProxy(name), !trustsProxies
        else { return nil }
        return "only trusted proxies may send that header; set clients.trustedProxies"
    }
}
