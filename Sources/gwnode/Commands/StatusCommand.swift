import Gateway
import Glibc

enum StatusCommand {
    private static let watchSeconds: UInt32 = 1

    static func run(
        _ client: ClusterClient, _ format: OutputFormat, _ consistency: AdminServices.Consistency, watch: Bool,
        wide: Bool
    ) throws(CommandError) -> ExitCode {
        guard watch else { return try show(client, format, consistency, wide: wide) }
        while true {
            do throws(CommandError) {
                _ = try show(client, format, consistency, wide: wide, startOver: Terminal.isPerson)
            } catch {
                guard error.code == .unreachable else { throw error }
                for line in error.lines { Terminal.complain(line) }
            }
            sleep(watchSeconds)
        }
    }

    private static func show(
        _ client: ClusterClient, _ format: OutputFormat, _ consistency: AdminServices.Consistency, wide: Bool,
        startOver: Bool = false
    ) throws(CommandError) -> ExitCode {
        let status = try client.status(consistency)
        let text =
            switch format {
            case .json: String(decoding: AdminResponse.json(status).body, as: UTF8.self)
            case .table: StatusReport.text(status, coloured: Terminal.isColoured, wide: wide)
            }
        Terminal.write(startOver ? Terminal.startOver + text : text)
        return ClusterHealth(status).code
    }
}
