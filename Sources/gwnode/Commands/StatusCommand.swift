import Admin
import Node
import Posix

enum StatusCommand {
    private static let watchInterval = Nanoseconds.seconds(1)

    static func run(
        _ client: ClusterAdminClient, _ format: OutputFormat, _ consistency: AdminServices.Consistency, watch: Bool,
        wide: Bool
    ) throws(CommandError) -> ExitCode {
        guard watch else { return try show(client, format, consistency, wide: wide) }
        while true {
            do throws(CommandError) {
                _ = try show(client, format, consistency, wide: wide, clearsScreen: Terminal.isInteractive)
            } catch {
                guard error.code == .unreachable else { throw error }
                for line in error.lines { Terminal.writeError(line) }
            }
            sleep(for: watchInterval)
        }
    }

    private static func show(
        _ client: ClusterAdminClient, _ format: OutputFormat, _ consistency: AdminServices.Consistency, wide: Bool,
        clearsScreen: Bool = false
    ) throws(CommandError) -> ExitCode {
        let status = try client.status(consistency)
        let text =
            switch format {
            case .json: String(decoding: AdminResponse.json(status).body, as: UTF8.self)
            case .table: ClusterStatusFormatter.text(status, coloured: Terminal.isColoured, wide: wide)
            }
        Terminal.write(clearsScreen ? Terminal.clearScreen + text : text)
        return ClusterHealth(status).exitCode
    }
}
