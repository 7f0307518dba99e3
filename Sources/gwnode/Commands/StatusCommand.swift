import Admin
import Node
import Posix

struct StatusCommand: Command {
    static let syntax = CommandSyntax(
        name: "status", section: .observe,
        options: OptionSyntax.access + [
            .format, .flag("--wide", "Print all rows and columns."),
            .flag("--watch", "Refresh every second until ^C."), .stale,
        ],
        summary: "Shows problems, nodes, virtual addresses and backends.",
        details: """
            Problems come first, most severe at the top, each with a suggested command. The exit code is 0 if the \
            cluster is healthy, 1 if there is a problem, 2 without a quorum, and 3 if no node responds.

            On a terminal, the output fits one screen, and healthy backends are only counted. In a pipe, it is as long \
            as necessary, and 80 characters wide.

            Any node can serve the status. Without a quorum, gwnode shows the first reachable node's local view and \
            marks it as possibly outdated.
            """,
        examples: [
            ("gwnode status", "Check the demo, or the cluster of the local node"),
            ("gwnode status --admin 10.0.0.1:8091,10.0.0.2:8091 --format json", "Query remote nodes and print JSON"),
        ])

    private let options: CommonOptions
    private let watches: Bool
    private let isWide: Bool

    init(_ arguments: ParsedArguments) throws(UsageError) {
        (options, watches, isWide) = (try .init(arguments), arguments.has("--watch"), arguments.has("--wide"))
    }

    func run() throws(CommandError) {
        let client = try options.access.makeClient()
        while watches {
            do throws(CommandError) { _ = try show(client) } catch {
                guard error.code == .unreachable else { throw error }
                for line in error.lines { Terminal.writeError(line) }
            }
            sleep(for: .seconds(1))
        }
        let code = ClusterHealth(try show(client)).exitCode
        if code != .success { throw CommandError(code) }
    }

    private func show(_ client: ClusterAdminClient) throws(CommandError) -> StatusDocument {
        let status = try client.status(options.consistency)
        let text =
            switch options.format {
            case .json: String(decoding: AdminResponse.json(status).body, as: UTF8.self)
            case .table: table(status)
            }
        Terminal.write(watches && Terminal.isInteractive ? Terminal.clearScreen + text : text)
        return status
    }

    private func table(_ status: StatusDocument) -> String {
        guard Terminal.isInteractive, !isWide else {
            return ClusterStatusFormatter.text(status, coloured: Terminal.isColoured, wide: isWide)
        }
        let size = Terminal.size ?? (rows: 24, columns: 80)
        return StatusScreen(status, rows: size.rows, columns: size.columns).text(coloured: Terminal.isColoured)
    }
}
