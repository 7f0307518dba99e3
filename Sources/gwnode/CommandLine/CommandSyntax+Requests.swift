import Model

extension CommandName {
    private static let requestFilters: [OptionSyntax] = [
        .list("--status", "CODE", "Only this status or class, such as 429 or 5xx. Repeatable."),
        .value("--route", "ROUTE", "Only this route: its name, or else its host and path."),
        .value("--upstream", "NAME", "Only requests for this upstream."),
        .value("--consumer", "NAME", "Only requests of this consumer."),
        .value("--client", "IP", "Only requests from this address or network."),
        .value("--reason", "REASON", "Only failures for this reason, such as rate-limited."),
        .value("--id", "ID", "Only requests whose request ID or trace ID starts with ID."),
    ]

    static let requestsSyntax = CommandSyntax(
        options: accessOptions + requestFilters + [
            .flag("--follow", "Keep printing requests, also successful ones, until ^C."),
            .value("--limit", "N", "Print the newest N failed requests. Default: \(RequestsCommand.defaultLimit)."),
            .flag("--queries", "Show query strings. Needs the role configure."), formatOption,
        ],
        summary: "Shows recent failed requests, or follows all requests.",
        details: """
            Each request comes with its route, its consumer, every attempt at a backend, and where its time went. Every \
            node keeps its latest failed requests in memory, and any node can report on all nodes. With --format json, \
            each request is one line.
            """,
        examples: [
            ("gwnode requests", "See why requests have failed"),
            ("gwnode requests --id 4bf92f35", "Find the request that a client complains about"),
            ("gwnode requests --follow --status 5xx --route orders", "Watch the errors of one route"),
        ])
}

extension CLIInvocation {
    static func requests(_ parsed: ParsedArguments) throws(UsageError) -> CLIInvocation {
        var parameters = ["limit": "\(RequestsCommand.defaultLimit)"]
        for name in RequestFilter.parameterNames + ["limit", "follow", "queries"] {
            if let value = parsed.value("--\(name)") { parameters[name] = value }
        }
        let query: RequestQuery
        do throws(RequestQueryError) { query = try RequestQuery(parameters) } catch {
            throw UsageError("invalid --\(error.parameter); \(error.hint)")
        }
        return .requests(try access(parsed), try format(parsed), query)
    }
}
