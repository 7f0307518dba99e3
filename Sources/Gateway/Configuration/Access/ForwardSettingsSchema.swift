extension FieldGroup where Value == ForwardSettings {
    /// The configuration keys of an auth provider of type `forward`.
    static let forward = FieldGroup(
        .required(
            "upstream", .name.reference(to: "upstreams[].name", "upstream"),
            "Upstream that decides. Status 2xx lets the request in."
        ).example("\"sso\""),
        .optional(
            "path", Schema<String>.requestTarget, default: "/",
            "Path of the decision. It is requested with GET, the client's headers, and no body."
        ).example("\"/oauth2/auth\""),
        .optional(
            "copyHeaders",
            .array(of: .headerName(isFree: HeaderEdits.isFreeForIdentity).distinct(), count: 0...16),
            default: [],
            "Headers of its response that the backends get. The first one is the consumer's name, called NAME/VALUE."
        ).example("[\"X-Auth-Request-User\"]"),
        .optional(
            "signIn", Schema<RequestText>.signInTarget,
            "Where browsers are sent that have not signed in. {url} is the requested URL. Default: they get 401."
        ).example("\"/oauth2/start?rd={url}\""),
        make: { ForwardSettings(upstream: $0, path: $1, copyHeaders: $2, signIn: $3) })
}

extension HeaderEdits {
    /// Returns true if an auth provider may use the header to pass the client's identity to backends. The `X-Consumer-`
    /// headers are reserved for the gateway.
    static func isFreeForIdentity(_ name: String) -> Bool {
        isFreeInRequests(name) && !name.lowercased().hasPrefix("x-consumer-")
    }
}

extension GatewayConfiguration {
    /// Whether no route has more than one forward-auth provider. A request can wait for only one auth subrequest at a
    /// time.
    var haveRoutesOneForwardProvider: Bool {
        let names = Set(authProviders.compactMap { if case .forward = $0.kind { $0.name } else { nil } })
        return routes.allSatisfy { route in
            route.behavior.auth.count { if case .provider(let name) = $0 { names.contains(name) } else { false } } <= 1
        }
    }
}
