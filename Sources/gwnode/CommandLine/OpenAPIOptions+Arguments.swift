import Configuration
import Convert
import Model

extension OpenAPIOptions {
    static let syntax: [OptionSyntax] = [
        .value("--part", "NAME", "OpenAPI: the name of the part. Default: from the document's title."),
        .value("--upstream", "NAME|ADDRESS", "OpenAPI: where requests go. Default: the upstream with the part's name."),
        .list("--host", "HOST", "OpenAPI: a host of the routes. Default: that of the first server."),
        .value("--base-path", "PATH", "OpenAPI: what precedes each path. Default: the first server's path."),
        .list("--policy", "NAME", "OpenAPI: a policy of the main file for all operations."),
        .list("--auth", "SCHEME=METHOD", "OpenAPI: check a security scheme with key, basic or an auth provider."),
        .list("--backend-checks", "SCHEME", "OpenAPI: leave a security scheme to the backend. This opens routes."),
        .flag("--backend-checks-scopes", "OpenAPI: check credentials, but leave scopes and roles to the backend."),
        .flag("--forward-preflights", "OpenAPI: pass CORS preflights to the backend, without credentials."),
    ]

    /// Returns nil if none of these options is given.
    init?(_ arguments: ParsedArguments) throws(UsageError) {
        guard Self.syntax.contains(where: { option in arguments.has(option.name) }) else { return nil }
        self.init()
        name = try arguments.part()
        if name == PartName.main { throw UsageError("--part cannot be main, because the output is a part") }
        upstream = try arguments.value("--upstream", as: "a name or an address with a port") { text in
            Schema<String>.isName(text) || text.contains(":") ? text : nil
        }
        hosts = arguments.items("--host") ?? []
        basePath = try arguments.value("--base-path", as: "a path such as /v1", where: { text in text.hasPrefix("/") })
        policies = arguments.items("--policy") ?? []
        backendSchemes = arguments.items("--backend-checks") ?? []
        backendChecksScopes = arguments.has("--backend-checks-scopes")
        forwardsPreflights = arguments.has("--forward-preflights")
        for pair in arguments.items("--auth") ?? [] { try addAuthMethod(pair) }
    }

    private mutating func addAuthMethod(_ pair: String) throws(UsageError) {
        let words: [String] = pair.split(separator: "=", maxSplits: 1).map(String.init)
        guard words.count == 2, Schema<String>.isName(words[1]) else {
            throw UsageError("--auth", pair, isNot: "a scheme and an auth method, such as bearerAuth=accounts")
        }
        guard authMethods.updateValue(words[1], forKey: words[0]) == nil, !backendSchemes.contains(words[0]) else {
            throw UsageError("--auth and --backend-checks can name each scheme only once")
        }
    }
}
