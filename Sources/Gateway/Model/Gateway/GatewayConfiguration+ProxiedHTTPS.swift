import TLS

extension GatewayConfiguration {
    /// Whether a listener that redirects to HTTPS serves the requests for which a trusted proxy has terminated TLS.
    ///
    /// A listener with `redirectTo` serves nothing else, so it must not become a way around its target's client
    /// certificates, or around a route that only the target has.
    package func servesProxiedHTTPS(on listener: Listener) -> Bool {
        guard let target = listener.redirectTo else { return true }
        guard let secure = listeners.first(where: { $0.name == target }), secure.forwarding == nil,
            secure.tls?.settings.clientCertificates?.mode != .required
        else { return false }
        return routesByFile.allSatisfy { file in
            file.listenerLists.allSatisfy { names in names.contains(listener.name) || !names.contains(target) }
        }
    }
}
