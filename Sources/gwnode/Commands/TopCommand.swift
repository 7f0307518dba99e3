import Admin
import CLinux
import Glibc
import Node
import Posix

enum TopCommand {
    private static let interval = Nanoseconds.seconds(1)

    /// Redraws the live statistics every second. Prints a single sample instead if `once` is set, the format is JSON,
    /// or standard output is not a terminal.
    static func run(_ client: ClusterAdminClient, _ format: OutputFormat, once: Bool) throws(CommandError) -> ExitCode {
        guard !once, format == .table, Terminal.isInteractive else { return try show(client, format) }
        let signals: SignalDescriptor
        do throws(SystemError) {
            signals = try SignalDescriptor([SIGINT, SIGTERM, SIGHUP, SIGWINCH])
        } catch { throw CommandError(.failure, "\(error); \(error.hint)") }
        Terminal.write(Terminal.enterAlternateScreen)
        defer { Terminal.write(Terminal.leaveAlternateScreen) }
        while true {
            draw(client)
            Poll.wait(for: signals.raw, until: .now() + interval)
            // SIGWINCH only triggers a redraw. The other signals end the command.
            if let signal = signals.next(), signal != SIGWINCH { return .success }
        }
    }

    private static func show(_ client: ClusterAdminClient, _ format: OutputFormat) throws(CommandError) -> ExitCode {
        let live = try fetchStats(client)
        switch format {
        case .json: Terminal.write(bytes: AdminResponse.json(live).body)
        case .table:
            let lines = TopScreenFormatter.lines(
                live, problems: try fetchProblems(client), coloured: Terminal.isColoured,
                columns: Terminal.size?.columns)
            for line in lines { Terminal.write(line + "\n") }
        }
        return .success
    }

    private static func draw(_ client: ClusterAdminClient) {
        let size = Terminal.size
        let lines: [String]
        do throws(CommandError) {
            lines = TopScreenFormatter.lines(
                try fetchStats(client), problems: try fetchProblems(client), coloured: Terminal.isColoured,
                rows: size?.rows, columns: size?.columns)
        } catch { lines = error.lines }
        Terminal.write(Terminal.clearScreen + lines.joined(separator: "\r\n"))
    }

    private static func fetchProblems(_ client: ClusterAdminClient) throws(CommandError) -> [ProblemDocument] {
        ClusterHealth(try client.status(.stale)).problems
    }

    private static func fetchStats(_ client: ClusterAdminClient) throws(CommandError) -> LiveDocument {
        try client.send(expecting: LiveDocument.self, .get("/v1/live"))
    }
}
