import Model
import Posix
import TLS

extension Schema where Value == ListenerTLS {
    static let listenerTLS = object(
        .optional(
            "certificates", CertificateSource.list, default: [],
            parts: .refused,
            "Server certificates, selected by the name that the client sends (SNI). The first is the default. "
                + "A name stands for a certificate from `gwnode certificates add`. Certificates for one name can have "
                + "different key types. Required unless certificateDirectory or acme is set."),
        .optional(
            "certificateDirectory", Schema<String>.absolutePath, parts: .refused,
            "Directory with further certificates, on every node. Each NAME.pem or NAME.crt has its key in the same "
                + "file or in NAME.key. Files can be added and removed at any time."
        ).example("\"/etc/gwnode/certs\""),
        .optional(
            "acme", .acmeSettings, parts: .refused,
            "Obtain and renew certificates automatically from an ACME server such as Let's Encrypt."
        ).example("{ email: \"ops@example.org\" }"),
        .optional(
            "minimumVersion", .choice, default: TLSServerSettings.MinimumVersion.tls12, parts: .refused,
            "Minimum TLS version."),
        .optional(
            "ciphers", .choice, default: TLSServerSettings.Profile.intermediate, parts: .refused,
            "Cipher suite profile, as defined by Mozilla. \"modern\" allows only TLS 1.3."),
        .optional(
            "unknownServerName", .choice, default: TLSServerSettings.UnknownNamePolicy.firstCertificate,
            parts: .refused,
            "What to do if SNI is missing or matches no certificate: use the first one, or refuse the handshake."
        ),
        .optional(
            "clientCertificates", .clientCertificates, parts: .refused,
            "Verify client certificates (mutual TLS). Backends get the subject in X-Client-Certificate-Subject."),
        .optional(
            "sessionTickets", .boolean, default: true, parts: .refused,
            "Allow session resumption with tickets, on any node. Ticket keys are replicated and rotated every 8 hours."
        ),
        .optional(
            "strictTransport", .strictTransport, parts: .refused,
            "Send Strict-Transport-Security (HSTS), so that browsers use only HTTPS. Default: not sent."),
        .optional(
            "alpn", .array(of: Schema<String>.protocolName.distinct(), count: 0...8), default: [], parts: .refused,
            "With forwardTo: the protocols to select by ALPN, in order of preference. Default: ALPN is ignored."
        ).example("[\"postgresql\"]"),
        make: {
            certificates, directory, acme, version, profile, unknown, clients, issuesTickets, strictTransport, protocols
            in
            var tls = ListenerTLS(
                TLSServerSettings(
                    certificates: certificates.compactMap { if case .files(let files) = $0 { files } else { nil } },
                    minimumVersion: version, profile: profile, unknownName: unknown,
                    clientCertificates: clients, issuesTickets: issuesTickets), strictTransport: strictTransport,
                acme: acme)
            (tls.settings.certificateDirectory, tls.settings.forwardedProtocols) = (directory, protocols)
            for case (let position, .stored(let name)) in certificates.enumerated() {
                tls.storedCertificates.append(.init(name: name, position: position))
            }
            return tls
        }
    ).rule(
        { $0.listsCertificates || $0.acme != nil }, message: "there is no certificate",
        hint: "add certificates or acme"
    ).rule(
        at: "acme", { !$0.listsCertificates || $0.acme?.names.isEmpty != true },
        message: "acme needs names when certificates is also set",
        hint: "list the names that the certificate files do not cover")
}

extension ListenerTLS {
    fileprivate var listsCertificates: Bool {
        !settings.certificates.isEmpty || !storedCertificates.isEmpty || settings.certificateDirectory != nil
    }
}

enum CertificateSource: Sendable {
    case files(TLSServerSettings.CertificateFiles)
    case stored(String)

    fileprivate static var list: Schema<[CertificateSource]> { .array(of: .source, count: 1...100) }
}

extension SchemaField where Value == [CertificateSource] {
    /// The top-level key, which `HTTPSShorthand` expands before the schema reads the file.
    static var certificatesShorthand: SchemaField {
        .optional(
            "certificates", CertificateSource.list, default: [], parts: .refused,
            "Serve HTTPS with your own certificates, on the same listeners as acme. Takes the same entries as a "
                + "listener's tls.certificates."
        ).documentedElsewhere.example("[\"shop\"]")
    }
}

extension Schema where Value == CertificateSource {
    fileprivate static var source: Schema {
        Schema<TLSServerSettings.CertificateFiles>.keyPair.map { CertificateSource.files($0) }
            .orShorthand(Schema<String>.name.distinct()) { .stored($0) }
    }
}

extension Schema where Value == TLSServerSettings.CertificateFiles {
    static let keyPair = object(
        .required(
            "certificate", .absolutePath, parts: .refused,
            "PEM file with the certificate, followed by its intermediate certificates. Must exist on every node."),
        SchemaField<String?>.optional(
            "key", Schema<String>.absolutePath, parts: .refused,
            "PEM file with the private key. Must exist on every node and must not be world-readable. "
                + "Default: the certificate's file."
        ),
        make: { (certificate: String, key: String?) in Value(certificate: certificate, key: key ?? certificate) })
}

extension Schema where Value == TLSServerSettings.ClientCertificates {
    fileprivate static let clientCertificates = object(
        .required(
            "authority", .absolutePath, parts: .refused,
            "PEM file with the CA certificates that verify clients. Must exist on every node."),
        .required(
            "mode", .choice, parts: .refused,
            "\"optional\": clients may send a certificate. \"required\": clients without one are refused."),
        .optional(
            "revocationLists", Schema<String>.absolutePath, parts: .refused,
            "File with certificate revocation lists (CRLs), in PEM or DER. Must exist on every node. Lists in the "
                + "authority file apply too."
        ).example("\"/etc/gwnode/clients.crl\""),
        .optional(
            "hosts", .array(of: Schema<String>.serverNamePattern.distinct(), count: 0...256), default: [],
            parts: .refused,
            "Ask only the clients of these hosts, by their server name (SNI). Such a host shares no connection with "
                + "another: those requests get 421. Default: all clients are asked."
        ).example("[\"admin.example.org\"]"),
        make: Value.init)
}

extension Schema where Value == ListenerTLS.HSTSPolicy {
    fileprivate static let strictTransport = object(
        .required(
            "maximumAge", maximumAge, parts: .refused,
            "How long browsers remember the policy (max-age)."),
        .optional(
            "includeSubdomains", .boolean, default: false, parts: .refused, "Apply the policy to subdomains too."),
        .optional(
            "preload", .boolean, default: false, parts: .refused,
            "Allow browser vendors to add the site to their preload lists."),
        make: Value.init)

    private static var maximumAge: Schema<Nanoseconds> {
        let year = Nanoseconds.seconds(365 * 86_400)
        return Schema<Nanoseconds>.duration(from: .seconds(1), to: year * 100)
    }
}

extension Schema where Value == String {
    fileprivate static var serverNamePattern: Schema {
        Schema<HostPattern>.hostPattern.map { $0.description }.rule(
            { $0 != "*" }, message: "\"*\" is not a server name", hint: "remove hosts to ask all clients"
        ).rule(
            { IPAddress($0) == nil && !$0.hasPrefix("[") }, message: "clients send no IP address as server name",
            hint: "use a host name, or give the address a listener of its own")
    }

    fileprivate static var protocolName: Schema {
        let expected = "an ALPN name such as \"postgresql\""
        return text(expected) { text throws(SchemaValueError) in
            if 1...255 ~= text.utf8.count { return text }
            throw SchemaValueError(message: "the name is empty or too long", hint: "use \(expected)")
        }
    }

    /// The schema of an absolute file path, which does not depend on a node's working directory.
    static var absolutePath: Schema {
        filePath.rule({ $0.hasPrefix("/") }, message: "not an absolute path", hint: "start it with \"/\"")
    }
}
