import TLS

extension HealthCheck {
    mutating func resolveSecrets(with resolver: inout SecretResolver) {
        guard case .sendExpect(var sendExpect) = probe, case .text(var text) = sendExpect.send else { return }
        resolver.resolve(&text)
        sendExpect.send = .text(text)
        probe = .sendExpect(sendExpect)
    }
}

extension Upstream {
    /// The TLS settings with which health checks connect, or nil for plaintext.
    package var healthCheckTLS: TLSClientSettings? {
        guard let health else { return nil }
        return health.security == nil && health.port == nil ? tls : health.tls
    }

    /// The TLS settings that the upstream states, each with its key path in the gateway file.
    package var tlsSettings: [(key: String, settings: TLSClientSettings)] {
        [("tls", tls), ("health.tls", health?.tls)].compactMap { key, settings in settings.map { (key, $0) } }
    }
}
