import Model

extension SchemaFieldGroup where Value == ForwardAuthSettings {
    /// The configuration keys of an auth provider of type `forward`.
    static let forward = SchemaFieldGroup(
        .required(
            "upstream", .name.reference(to: "upstreams[].name", "upstream"),
            "Upstream of the auth server. A 2xx response allows the request."
        ).example("\"sso\""),
        .optional(
            "path", Schema<String>.requestTarget, default: "/",
            "Path to request from the auth server. gwnode sends a GET with the client's headers and no body."
        ).example("\"/oauth2/auth\""),
        .optional(
            "copyHeaders",
            .array(of: .headerName(isAllowed: HeaderEdits.isUsableForIdentity).distinct(), count: 0...16),
            default: [],
            "Headers to copy from the auth response to the backend. The first names the consumer, as PROVIDER/VALUE."
        ).example("[\"X-Auth-Request-User\"]"),
        .optional(
            "signIn", Schema<Template>.signInTarget,
            "Where to redirect browsers that are not signed in. {url} is the requested URL. Default: respond with 401."
        ).example("\"/oauth2/start?rd={url}\""),
        make: { ForwardAuthSettings(upstream: $0, path: $1, copyHeaders: $2, signIn: $3) })
}

extension HeaderEdits {
    /// Returns true if an auth provider may use the header to pass the client's identity to backends. The `X-Consumer-`
    /// headers are reserved for the gateway.
    static func isUsableForIdentity(_ name: String) -> Bool {
        isEditableInRequests(name) && !name.lowercased().hasPrefix("x-consumer-")
    }
}

extension GatewayConfiguration {
    /// Whether no route has more than one forward-auth provider. A request can wait for only one auth subrequest at a
    /// time.
    var hasAtMostOneForwardProviderPerRoute: Bool {
        let names = Set(authProviders.compactMap { if case .forward = $0.kind { $0.name } else { nil } })
        return routes.allSatisfy { route in
            route.behavior.auth.count { if case .provider(let name) = $0 { names.contains(name) } else { false } } <= 1
        }
    }
}
