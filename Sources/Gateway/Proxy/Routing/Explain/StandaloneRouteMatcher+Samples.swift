import Model

extension StandaloneRouteMatcher: SampleRouter {
    package convenience init(_ routes: [Route], of configuration: GatewayConfiguration) {
        self.init(
            routes, rateLimits: configuration.rateLimits, providers: configuration.authProviders,
            grants: configuration.partGrants)
    }

    package func answer(_ request: SampleRequest, on listener: String) -> (route: Int, path: Int, guardedBy: Int?)? {
        guard
            let parsed = try? SyntheticRequest(method: request.method, url: request.url, headers: request.headerLines),
            let match = find(parsed, listener: listener, client: request.client)
        else { return nil }
        return (match.route, match.path, match.conflict?.route)
    }
}
