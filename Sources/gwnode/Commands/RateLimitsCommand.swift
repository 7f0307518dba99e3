import Admin
import Node

struct RateLimitsCommand: Command {
    static let syntax = CommandSyntax(
        name: "limits", section: .observe, options: OptionSyntax.access + [.format],
        summary: "Shows the clients that are at or near a rate limit.",
        details: """
            Prints one row per client, with its rates over about the last minute, sorted by refused requests. For a \
            limit in dry-run mode, REFUSED/MIN counts the requests that would have been refused.
            """,
        examples: [("gwnode limits", "Find the clients that get 429 responses")])

    private let options: CommonOptions

    init(_ arguments: ParsedArguments) throws(UsageError) { options = try CommonOptions(arguments) }

    func run() throws(CommandError) {
        let keys = try options.get(LiveDocument.self, at: "/v1/live").limits ?? []
        options.format.write(keys, or: text(keys))
    }

    private func text(_ keys: [LiveDocument.LimitedKey]) -> String {
        if keys.isEmpty { return "no client has come near a rate limit in the last minute\n" }
        var table = TextTable(columns: [.left, .left, .right, .right])
        table.add(["LIMIT", "CLIENT", "REQUESTS/MIN", "REFUSED/MIN"].map { .init($0, .heading) })
        for key in keys {
            table.add([
                .init(key.limit), .init(key.subject), .init("\(key.requestsPerMinute)"),
                .init("\(key.refusedPerMinute)", key.refusedPerMinute > 0 ? .bad : .plain),
            ])
        }
        return table.text
    }
}
