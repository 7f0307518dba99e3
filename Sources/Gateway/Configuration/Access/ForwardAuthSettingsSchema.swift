import HTTP
import Model
import Posix

extension SchemaFieldGroup where Value == ForwardAuthSettings {
    /// The configuration keys of an auth provider of type `forward`.
    static let forward = SchemaFieldGroup(
        .required(
            "upstream", .name.reference(to: "upstreams[].name", "upstream"), parts: .refused,
            "Upstream of the auth server. A 2xx response allows the request."
        ).example("\"sso\""),
        .optional(
            "path", Schema<String>.requestTarget, default: "/", parts: .refused,
            "Path to request from the auth server, which a new provider must state. gwnode sends a GET with the client's headers and no body."
        ).example("\"/oauth2/auth\""),
        .optional(
            "copyHeaders",
            .array(of: .headerName(isAllowed: HeaderEdits.isUsableForIdentity).distinct(), count: 0...16),
            default: [], parts: .refused,
            "Headers to copy from the auth response to the backend. The first names the consumer, as PROVIDER/VALUE."
        ).example("[\"X-Auth-Request-User\"]"),
        .optional(
            "signIn", Schema<Template>.signInTarget, parts: .refused,
            "Where to redirect browsers that are not signed in. {url} is the requested URL. "
                + "Default: the auth server's Location, or else respond with 401."
        ).example("\"/oauth2/start?rd={url}\""),
        host, groupsHeader, groupSeparators, clientHeaders,
        make: { upstream, path, copyHeaders, signIn, host, groupsHeader, separators, clientHeaders in
            var settings = ForwardAuthSettings(upstream: upstream, path: path, copyHeaders: copyHeaders, signIn: signIn)
            (settings.host, settings.clientHeaders) = (host, clientHeaders)
            (settings.groupsHeader, settings.groupSeparators) = (groupsHeader, separators)
            return settings
        })

    private static var host: SchemaField<String?> {
        .optional(
            "host", Schema<String>.hostField, parts: .refused,
            "Host header of the request to the auth server. Default: the host that the client requested."
        ).example("\"auth.example.org\"")
    }

    private static var groupsHeader: SchemaField<String?> {
        .optional(
            "groupsHeader", Schema<String>.headerName(isAllowed: HeaderEdits.isUsableForIdentity), parts: .refused,
            "Header of the auth response that lists the consumer's groups. Default: no groups."
        ).example("\"X-Auth-Request-Groups\"")
    }

    private static var groupSeparators: SchemaField<String?> {
        .optional(
            "groupSeparators", Schema<String>.claimText, parts: .refused,
            "Characters that separate the groups in groupsHeader. Default: a comma."
        ).example("\"|\"")
    }

    private static var clientHeaders: SchemaField<[String]> {
        .optional(
            "clientHeaders",
            .array(of: .headerName(isAllowed: HeaderEdits.isUsableForClients).distinct(), count: 0...16),
            default: ForwardAuthSettings.standardClientHeaders, parts: .refused,
            "Headers to copy from the auth response to the client. From a 2xx response, only Set-Cookie is copied."
        )
    }
}

extension HeaderEdits {
    /// Returns true if an auth provider may use the header to pass the client's identity to backends. The `X-Consumer-`
    /// headers are reserved for the gateway.
    static func isUsableForIdentity(_ name: String) -> Bool {
        isEditableInRequests(name) && !name.lowercased().hasPrefix("x-consumer-")
    }

    /// Returns false for headers that describe the auth server's connection or body, which the client does not get.
    fileprivate static func isUsableForClients(_ name: String) -> Bool {
        KnownField.named(name) == .unknown && !name.lowercased().hasPrefix("content-")
    }
}

extension GatewayConfiguration {
    /// Whether no route has more than one provider of the type `forward` or `oidc`. A request can wait for only one
    /// auth subrequest at a time, and a browser can be sent to only one sign-in page.
    var hasAtMostOneSignInProviderPerRoute: Bool {
        let names = Set(
            authProviders.compactMap { provider -> String? in
                switch provider.kind {
                case .forward, .oidc: provider.name
                case .key, .jwt: nil
                }
            })
        return routes.allSatisfy { route in
            route.behavior.auth.count { if case .provider(let name) = $0 { names.contains(name) } else { false } } <= 1
        }
    }
}
