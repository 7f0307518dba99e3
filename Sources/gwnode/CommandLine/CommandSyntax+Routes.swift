import Gateway

extension CommandName {
    private static let ifRevision = OptionSyntax.value(
        "--if-revision", "N", "Fail unless revision N is still in force.")

    static let explainSyntax = CommandSyntax(
        operands: "[METHOD] URL", operandCount: 1...2,
        options: accessOptions + [
            OptionSyntax(name: "-H", value: "LINE", summary: "A request header. Can be repeated.", repeats: true),
            .value("--client", "IP", "The client's address. Default: \(ExplainedRequest.standardClient)."),
            formatOption,
            staleOption,
        ],
        summary: "Shows which route handles a request, and why.",
        details: """
            Prints the decision of each step, and the request that a backend would receive. Nothing is sent to backends. \
            METHOD is GET by default.
            """,
        examples: [
            ("gwnode explain https://example.org/api/users", "Explain a GET request"),
            ("gwnode explain POST http://example.org/v1 -H X-Beta:1", "Explain a POST request with a header"),
        ])

    static let limitsSyntax = CommandSyntax(
        options: accessOptions + [formatOption],
        summary: "Shows who comes near the rate limits.",
        details: """
            One row for each client, the most refused first, with what it did in about a minute. With a dry run, REFUSED/MIN \
            shows what would be refused.
            """,
        examples: [("gwnode limits", "Who gets 429?")])

    static let routeWeightSyntax = CommandSyntax(
        operands: "ROUTE UPSTREAM N", operandCount: 3...3, options: accessOptions + [ifRevision],
        summary: "Changes an upstream's weight in the split of a route.",
        details: """
            ROUTE is the route's name, its path, or its host and path. If you raise a weight, only the additional \
            clients move to that upstream. \(editDetails)
            """,
        examples: [
            ("gwnode route weight /v1 beta 20", "Send more clients to beta"),
            ("gwnode route weight checkout beta 0", "Send no clients to beta"),
        ])
}
