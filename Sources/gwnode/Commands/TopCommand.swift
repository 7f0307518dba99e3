import Admin
import CLinux
import Glibc
import Node
import Posix

struct TopCommand: Command {
    static let syntax = CommandSyntax(
        name: "top", section: .observe,
        options: OptionSyntax.access + [.format, .flag("--once", "Print once and exit, for scripts.")],
        summary: "Shows live request rates, errors and latencies.",
        details: """
            Problems, nodes, the reasons for refused and failed requests, and the busiest routes, upstreams, consumers \
            and backends, updated every second until ^C. Any node can report on all nodes. If standard output is not \
            a terminal, it prints once.
            """,
        examples: [
            ("gwnode top", "Watch the cluster's traffic"),
            ("gwnode top --once --format json", "Print one sample as JSON"),
        ])

    private let options: CommonOptions
    private let printsOnce: Bool

    init(_ arguments: ParsedArguments) throws(UsageError) {
        (options, printsOnce) = (try .init(arguments), arguments.has("--once"))
    }

    func run() throws(CommandError) {
        let client = try options.access.makeClient()
        guard !printsOnce, options.format == .table, Terminal.isInteractive else { return try show(client) }
        let signals: SignalDescriptor
        do throws(SystemError) {
            signals = try SignalDescriptor([SIGINT, SIGTERM, SIGHUP, SIGWINCH])
        } catch { throw CommandError(.failure, "\(error); \(error.hint)") }
        Terminal.write(Terminal.enterAlternateScreen)
        defer { Terminal.write(Terminal.leaveAlternateScreen) }
        while true {
            draw(client)
            Poll.wait(for: signals.raw, until: .now() + .seconds(1))
            // SIGWINCH only triggers a redraw. The other signals end the command.
            if let signal = signals.next(), signal != SIGWINCH { return }
        }
    }

    private func show(_ client: ClusterAdminClient) throws(CommandError) {
        let live = try fetchStats(client)
        switch options.format {
        case .json: Terminal.write(bytes: AdminResponse.json(live).body)
        case .table:
            let lines = TopScreenFormatter.lines(
                live, problems: try fetchProblems(client), coloured: Terminal.isColoured,
                columns: Terminal.size?.columns)
            for line in lines { Terminal.write(line + "\n") }
        }
    }

    private func draw(_ client: ClusterAdminClient) {
        let size = Terminal.size
        let lines: [String]
        do throws(CommandError) {
            lines = TopScreenFormatter.lines(
                try fetchStats(client), problems: try fetchProblems(client), coloured: Terminal.isColoured,
                rows: size?.rows, columns: size?.columns)
        } catch { lines = error.lines }
        Terminal.write(Terminal.clearScreen + lines.joined(separator: "\r\n"))
    }

    private func fetchProblems(_ client: ClusterAdminClient) throws(CommandError) -> [ProblemDocument] {
        ClusterHealth(try client.status(.stale)).problems
    }

    private func fetchStats(_ client: ClusterAdminClient) throws(CommandError) -> LiveDocument {
        try client.send(expecting: LiveDocument.self, .get("/v1/live"))
    }
}
