import Posix
import TLS

extension Schema where Value == ListenerTLS {
    static let listenerTLS = object(
        .optional(
            "certificates", .array(of: .keyPair, count: 1...maximumCertificates), default: [],
            "Certificates, chosen by the server name that the client asks for (SNI). The first one is the default. "
                + "Required without acme."),
        .optional(
            "acme", .acmeSettings,
            "Get certificates from an ACME server such as Let's Encrypt, and renew them."
        ).since(.second).example("{ email: \"ops@example.org\" }"),
        .optional(
            "minimumVersion", .choice, default: TLSServerSettings.MinimumVersion.tls12, "Minimum TLS version."),
        .optional(
            "ciphers", .choice, default: TLSServerSettings.Profile.intermediate,
            "Mozilla's cipher profile. \"modern\" allows only TLS 1.3."),
        .optional(
            "unknownServerName", .choice, default: TLSServerSettings.UnknownName.firstCertificate,
            "If no certificate matches the SNI name, or there is none: use the first certificate, or refuse the handshake."
        ),
        .optional(
            "clientCertificates", .clientCertificates,
            "Client certificates (mutual TLS). Backends get the subject in X-Client-Certificate-Subject."),
        .optional(
            "sessionTickets", .boolean, default: true,
            "Allow session resumption with tickets, on any node. Ticket keys are replicated and rotated every 8 hours."
        ),
        .optional(
            "strictTransport", .strictTransport,
            "Send Strict-Transport-Security (HSTS), so that browsers use only HTTPS. Default: not sent."),
        make: { certificates, acme, version, profile, unknown, clients, givesTickets, strictTransport in
            ListenerTLS(
                TLSServerSettings(
                    certificates: certificates, minimumVersion: version, profile: profile, unknownName: unknown,
                    clientCertificates: clients, givesTickets: givesTickets), strictTransport: strictTransport,
                acme: acme)
        }
    ).rule(
        { !$0.settings.certificates.isEmpty || $0.acme != nil }, wrong: "there is no certificate",
        right: "add certificates or acme"
    ).rule(
        at: "acme", { $0.settings.certificates.isEmpty || $0.acme?.names.isEmpty != true },
        wrong: "with certificates, acme needs names", right: "list the names that none of the certificates has")

    private static var maximumCertificates: Int { 100 }
}

extension Schema where Value == TLSServerSettings.KeyPair {
    static let keyPair = object(
        .required(
            "certificate", .absolutePath,
            "PEM file with the certificate, followed by its intermediate certificates. Must exist on every node."),
        .required(
            "key", .absolutePath,
            "PEM file with the private key. Must exist on every node and must not be world-readable."),
        make: Value.init)
}

extension Schema where Value == TLSServerSettings.ClientCertificates {
    fileprivate static let clientCertificates = object(
        .required(
            "authority", .absolutePath, "PEM file with the CA certificates for clients. Must exist on every node."),
        .required(
            "mode", .choice,
            "\"optional\": clients may send a certificate. \"required\": clients without one are refused."),
        make: Value.init)
}

extension Schema where Value == ListenerTLS.StrictTransport {
    fileprivate static let strictTransport = object(
        .required(
            "maximumAge", .duration(from: Nanoseconds.seconds(1), to: Nanoseconds.seconds(63_072_000)),
            "How long browsers remember it (max-age)."),
        .optional("includeSubdomains", .boolean, default: false, "Apply it to subdomains too."),
        .optional("preload", .boolean, default: false, "Allow browser vendors to add the site to their preload lists."),
        make: Value.init)
}

extension Schema where Value == String {
    /// The schema of an absolute file path, which does not depend on a node's working directory.
    static var absolutePath: Schema {
        filePath.rule({ $0.hasPrefix("/") }, wrong: "not an absolute path", right: "start it with \"/\"")
    }
}
