import Admin
import Node

/// Implements `gwnode limits`, which lists the clients that are at or near a rate limit.
enum RateLimitsCommand {
    static func run(_ client: ClusterAdminClient, _ format: OutputFormat) throws(CommandError) -> ExitCode {
        let keys = try client.send(expecting: LiveDocument.self, .get("/v1/live")).limits ?? []
        switch format {
        case .json: Terminal.write(bytes: AdminResponse.json(keys).body)
        case .table: Terminal.write(text(keys, coloured: Terminal.isColoured))
        }
        return .success
    }

    static func text(_ keys: [LiveDocument.LimitedKey], coloured: Bool) -> String {
        if keys.isEmpty { return "no client has come near a rate limit in the last minute\n" }
        var table = TextTable(columns: [.left, .left, .right, .right])
        table.add(["LIMIT", "CLIENT", "REQUESTS/MIN", "REFUSED/MIN"].map { .init($0, .heading) })
        for key in keys {
            table.add([
                .init(key.limit), .init(key.subject), .init("\(key.requestsPerMinute)"),
                .init("\(key.refusedPerMinute)", key.refusedPerMinute > 0 ? .bad : .plain),
            ])
        }
        return table.lines(coloured: coloured).map { $0 + "\n" }.joined()
    }
}
