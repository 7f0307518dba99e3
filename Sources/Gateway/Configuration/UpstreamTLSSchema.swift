import Posix
import TLS

extension SchemaField where Value == TLSClientSettings? {
    static var upstreamTLS: SchemaField {
        .optional(
            "tls", Schema<TLSClientSettings>.upstreamTLS, parts: .allowed,
            "Connect to backends with TLS, including for health checks on the same port. Default: no TLS.")
    }
}

extension Schema where Value == TLSClientSettings {
    static let upstreamTLS = object(
        .optional(
            "authority", Schema<String>.absolutePath, parts: .refused,
            "PEM file with the trusted CA certificates. Must exist on every node. Default: the system's CA certificates."
        ),
        .optional(
            "serverName", Schema<String>.serverName, parts: .allowed,
            "Server name to send (SNI) and to expect in the backend's certificate. Default: the backend's DNS name. "
                + "If it has none, no SNI is sent and the certificate must match its IP address."),
        .optional(
            "verify", verification, default: .chainAndName, parts: .allowed,
            "Verify backend certificates. \"chain\" accepts any name in a certificate from `authority`. "
                + "If false, traffic is encrypted but can be intercepted."),
        .optional(
            "certificate", Schema<TLSServerSettings.CertificateFiles>.keyPair, parts: .refused,
            "Client certificate for backends that require one (mutual TLS)."),
        .optional(
            "minimumVersion", .choice, default: TLSServerSettings.MinimumVersion.tls12, parts: .allowed,
            "Minimum TLS version."),
        make: TLSClientSettings.init
    ).rule(
        at: "authority", { $0.verifiesCertificate || $0.authority == nil }, message: "has no effect without verify",
        hint: "remove authority, or set verify: true"
    ).rule(
        at: "verify", { $0.verification != .chain || $0.authority != nil },
        message: "anybody can get a certificate from the system's CAs",
        hint: "set authority to your own CA, or use verify: true with serverName")

    private static var verification: Schema<TLSClientSettings.Verification> {
        .boolean(true: .chainAndName, false: .off, or: "chain", meaning: .chain)
    }
}
