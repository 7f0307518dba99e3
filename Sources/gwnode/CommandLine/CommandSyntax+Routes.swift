import Model

extension CommandName {
    private static let ifRevision = OptionSyntax.value(
        "--if-revision", "N", "Fail unless revision N is still in force.")

    static let routesSyntax = CommandSyntax(
        options: accessOptions + [partOption, formatOption, staleOption],
        summary: "Lists the routes with their part, policies and traffic.",
        details: """
            REQUESTS counts those on the node that responds. REQ/S is the current rate of the whole cluster, for the \
            busiest routes.
            """,
        examples: [("gwnode routes --part shop", "List the routes of one part")])

    static let routeListSyntax = CommandSyntax(
        options: routesSyntax.options, summary: "Does the same as `gwnode routes`.",
        examples: [("gwnode route list", "List all routes")])

    static let explainSyntax = CommandSyntax(
        operands: "[METHOD] URL", operandCount: 1...2,
        options: accessOptions + [
            OptionSyntax(name: "-H", value: "LINE", summary: "Add a request header. Repeatable.", isRepeatable: true),
            .value("--client", "IP", "The client's address. Default: \(RequestToExplain.defaultClient)."),
            .list("--file", "FILE", "Assume that this file is applied. Repeatable."),
            .value("--part", "NAME", "The part that FILE is, or that your token is for."), formatOption,
            staleOption,
        ],
        summary: "Shows which route handles a request, and why.",
        details: """
            Prints the decision of each step, and the request that a backend would receive. Nothing is sent to backends. \
            METHOD is GET by default. With a main file as FILE, this also works without a cluster. For a listener with \
            forwardTo, use tcp://HOST:PORT.
            """,
        examples: [
            ("gwnode explain https://example.org/api/users", "Explain a GET request"),
            ("gwnode explain POST http://example.org/v1 -H X-Beta:1", "Explain a POST request with a header"),
            ("gwnode explain --file gateway.json5 http://example.org/", "Try a file before you apply it"),
        ])

    static let limitsSyntax = CommandSyntax(
        options: accessOptions + [formatOption],
        summary: "Shows the clients that are at or near a rate limit.",
        details: """
            Prints one row per client, with its rates over about the last minute, sorted by refused requests. For a \
            limit in dry-run mode, REFUSED/MIN counts the requests that would have been refused.
            """,
        examples: [("gwnode limits", "Find the clients that get 429 responses")])

    static let routeWeightSyntax = CommandSyntax(
        operands: "ROUTE UPSTREAM N", operandCount: 3...3, options: accessOptions + [ifRevision],
        summary: "Changes an upstream's weight in a route's traffic split.",
        details: """
            ROUTE is the route's name, its path, or its host and path. If you raise a weight, only the additional \
            clients move to that upstream. \(editDetails)
            """,
        examples: [
            ("gwnode route weight /v1 beta 20", "Send more clients to beta"),
            ("gwnode route weight checkout beta 0", "Send no clients to beta"),
        ])
}
