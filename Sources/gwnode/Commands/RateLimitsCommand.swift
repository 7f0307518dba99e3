import Admin
import HTTP
import Node
import Posix

struct RateLimitsCommand: Command {
    static let syntax = CommandSyntax(
        name: "limits", section: .observe, operands: "[CONSUMER]", operandCount: 0...1,
        options: OptionSyntax.access + [
            .flag("--quotas", "Show the fullest quotas of the stored consumers."),
            .value("--reset", "LIMIT", "Set what CONSUMER has used of this quota to zero."), .stale, .format,
        ],
        summary: "Shows the clients near a rate limit or a quota.",
        details: """
            Prints one row per client, with its rates over about the last minute, sorted by refused requests. For a \
            limit in dry-run mode, REFUSED/MIN counts the requests that would have been refused. With CONSUMER, it \
            prints the quotas of that consumer instead.
            """,
        examples: [
            ("gwnode limits", "Find the clients that get 429 responses"),
            ("gwnode limits acme", "Show what acme has used of its quotas"),
            ("gwnode limits acme --reset paid", "Give acme its whole quota again"),
        ])

    private let options: CommonOptions
    private let consumer: String?
    private let showsQuotas: Bool
    private let limitToReset: String?
    private let consistency: AdminServices.Consistency

    init(_ arguments: ParsedArguments) throws(UsageError) {
        (options, consumer) = (try CommonOptions(arguments), arguments.operands.first)
        (showsQuotas, limitToReset) = (consumer != nil || arguments.has("--quotas"), arguments.value("--reset"))
        consistency = arguments.consistency
        if limitToReset != nil, consumer == nil {
            throw UsageError("--reset needs a consumer: gwnode limits CONSUMER --reset LIMIT")
        }
    }

    func run() throws(CommandError) {
        guard showsQuotas else {
            let keys = try options.get(LiveDocument.self, at: "/v1/live").limits
            return options.format.write(keys, or: text(keys))
        }
        let client = try options.access.makeClient()
        if let consumer, let limitToReset {
            try client.send(
                .post("/v1/quotas/reset", json: QuotaResetDocument(consumer: consumer, limit: limitToReset)))
        }
        let query = consumer.map { ["consumer=\(PercentEncoding.encode($0))"] } ?? []
        let document = try client.send(expecting: QuotasDocument.self, .get("/v1/quotas", query, consistency))
        options.format.write(document, or: text(document.quotas))
    }

    private func text(_ quotas: [QuotasDocument.Entry]) -> String {
        if quotas.isEmpty {
            return consumer.map { printable("no quota counts the requests of \($0)") + "\n" }
                ?? "no stored consumer has used a quota in this period\n"
        }
        var table = TextTable(columns: [.left, .left, .right, .right, .left])
        table.add(["CONSUMER", "LIMIT", "USED", "QUOTA", "RESETS"].map { .init($0, .heading) })
        for quota in quotas {
            table.add([
                .init(quota.consumer), .init(quota.limit),
                .init("\(quota.used)", quota.used >= quota.requests ? .bad : .plain), .init("\(quota.requests)"),
                .init(quota.resetsAt),
            ])
        }
        return table.text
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
