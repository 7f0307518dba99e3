import Admin
import Posix

enum UpgradeCommand {
    static func run(_ client: ClusterAdminClient) throws(CommandError) -> ExitCode {
        let node = try client.send(expecting: NodeDocument.self, .get("/v1/node"))
        Terminal.writeNotice(
            "\(printable(node.name)) (\(node.id)), process \(node.pid), runs version \(node.version)")
        let result = try client.send(expecting: UpgradeDocument.self, .post("/v1/node/upgrade", []))
        let pause = (result.pauseMilliseconds * 10).rounded() / 10
        Terminal.write(
            "process \(result.pid) of version \(result.to) has taken over; consensus paused for \(pause) ms; "
                + "\(result.connectionsHandedOver) connections moved, \(result.connectionsLeft) finish in the old process\n"
        )
        return .success
    }
}
