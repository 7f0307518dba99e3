import Gateway
import Posix

enum UpgradeCommand {
    static func run(_ client: ClusterClient) throws(CommandError) -> ExitCode {
        let node = try client.ask(for: NodeDocument.self, .get("/v1/node"))
        Terminal.note(
            "\(printable(node.name)) (\(node.id)), process \(node.pid), runs version \(node.version)")
        let done = try client.ask(for: UpgradeDocument.self, .post("/v1/node/upgrade", []))
        let pause = (done.pauseMilliseconds * 10).rounded() / 10
        Terminal.write(
            "process \(done.pid) of version \(done.to) has taken over; consensus paused for \(pause) ms; "
                + "\(done.connectionsHandedOver) connections moved, \(done.connectionsLeft) finish in the old process\n"
        )
        return .success
    }
}
