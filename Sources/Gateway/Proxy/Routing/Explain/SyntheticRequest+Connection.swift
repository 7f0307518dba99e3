import HTTP
import Model
import Posix
import TLS

extension SyntheticRequest {
    /// Returns the headers as a backend would get them from the client that `assumed` describes, before a route edits
    /// them. The result is valid for as long as the request, the gateway and the arena.
    func headers(as assumed: RequestToExplain, in gateway: ExplainedGateway, _ arena: MemoryArena)
        -> BackendRequestHeaders
    {
        let configuration: GatewayConfiguration = gateway.configuration
        let listener: Listener? = listener(in: configuration)
        let plain: BackendRequestHeaders = headers(
            from: assumed.client, listener?.proxies ?? configuration.clients.proxies, tracing: gateway.tracing)
        // A client sends its certificate only if the listener asks for one.
        guard let certificate = assumed.certificate, let settings = listener?.tls?.settings.clientCertificates,
            ClientCertificatePolicy(settings).covers(name: serverName)
        else { return plain }
        let identity: UnsafeRawBufferPointer = arena.copy(certificate.identityText)
        var context: ForwardingContext = plain.context
        context.identity = ClientIdentity(identity)
        let buffer: UnsafeRawBufferPointer = UnsafeRawBufferPointer(
            arena.copy([UInt8](repeating: 0, count: bytes.count + identity.count + 4096)))
        return BackendRequestHeaders(
            head, of: bytes, context, plain.trace, nil, headBuffer: UnsafeMutableRawBufferPointer(mutating: buffer))
    }

    /// Whether the URL leaves the port open, and no other listener has its scheme.
    func canOnlyMean(_ listener: Listener, in configuration: GatewayConfiguration) -> Bool {
        port == (isSecure ? 443 : 80)
            && configuration.httpListeners.allSatisfy { $0.name == listener.name || ($0.tls != nil) != isSecure }
    }
}

extension SubjectPattern {
    /// The text of the `ClientIdentity` of a certificate that has exactly these names.
    fileprivate var identityText: String {
        let (subject, issuer): (String, String) = (
            attributes.joined(separator: ","), issuerAttributes.joined(separator: ",")
        )
        return "\(subject)\n\n\n\(issuer)\n\(alternativeNames.map { $0 + " " }.joined())\n"
    }
}
