import HTTP
import Model

/// Validation rules that check routes against the rest of the gateway file.
extension GatewayConfiguration {
    /// Whether no route mirrors to an upstream that uses the PROXY protocol. Released versions reject such a file, so
    /// allowing it would take a feature level.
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
