import HTTP
import Model

/// Validation rules that check routes against the rest of the gateway file.
extension GatewayConfiguration {
    /// Whether no route mirrors to an upstream that uses the PROXY protocol.
    var neverMirrorsWithProxyProtocol: Bool {
        let proxyProtocolUpstreams = Set(upstreams.lazy.filter { $0.proxyProtocol != nil }.map(\.name))
        let mirrored = proxyProtocolUpstreams.isEmpty ? [] : routes.compactMap { $0.behavior.mirror?.upstream }
        return proxyProtocolUpstreams.isDisjoint(with: mirrored)
    }

    /// Whether no route edits the request ID header, which the gateway manages unless request IDs are off.
    var neverEditsRequestIDHeader: Bool {
        if tracing.requestID == .off { return true }
        let name = tracing.requestIDField.lowercased()
        return !routes.contains { route in
            let edits = route.behavior.requestHeaders
            return (edits.set + edits.add).contains { $0.name.lowercased() == name }
                || edits.remove.contains { $0.lowercased() == name }
        }
    }
}

extension GatewayConfiguration {
    /// Whether no two sticky upstreams that serve the same host have the same cookie name.
    var hasDistinctStickyCookies: Bool {
        let cookies = Dictionary(
            upstreams.compactMap { upstream in upstream.sticky.map { (upstream.name, $0.cookie) } }
        ) { first, _ in first }
        guard Set(cookies.values).count < cookies.count else { return true }
        var owners: [String: String] = [:]
        return routes.allSatisfy { route in
            route.upstreams.allSatisfy { upstream in
                guard let cookie = cookies[upstream] else { return true }
                return route.hosts.allSatisfy {
                    owners.updateValue(upstream, forKey: "\($0) \(cookie)") ?? upstream == upstream
                }
            }
        }
    }
}

extension RouteBehavior {
    /// Whether the route caches responses to credentials that it builds from other parts of the request.
    var cachesDerivedCredentials: Bool {
        cache != nil
            && requestHeaders.lines.contains { line in
                ["authorization", "cookie"].contains(line.name.lowercased())
                    && line.value.captures.contains { $0.source != .pathParameter }
            }
    }

    /// The settings that shape a response without restricting access or needing a backend.
    var forUnmatchedRequests: RouteBehavior {
        var behavior = RouteBehavior(
            responseHeaders: responseHeaders, securityHeaders: securityHeaders, cors: cors, errors: errors)
        behavior.hiddenQuery = hiddenQuery
        return behavior
    }
}
