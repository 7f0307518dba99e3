import Admin
import Configuration
import Glibc
import Model
import Node
import Posix

enum UpgradeCommand {
    private static let signalTimeout = Nanoseconds.seconds(30)
    /// The time for the new process to find its quorum, which a node that had none before never does.
    private static let quorumTimeout = Nanoseconds.seconds(5)

    /// - Parameter nodeFile: The node file, if the client's credentials are those that it names.
    static func run(_ client: ClusterAdminClient, nodeFile: String?) throws(CommandError) -> ExitCode {
        let node: NodeDocument
        do { node = try client.send(expecting: NodeDocument.self, .get("/v1/node")) } catch {
            guard let nodeFile, try signalNode(of: nodeFile) else { throw error }
            return try awaitNewCredentials(client)
        }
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

    /// Asks the running node to upgrade without the admin API, which does not know the file's new credentials yet.
    /// Returns false if the node does not run on this machine, or this user may not signal it.
    private static func signalNode(of nodeFile: String) throws(CommandError) -> Bool {
        let bytes = try CommandLineFileIO.readConfiguration(nodeFile, as: .node)
        guard let node = try? NodeConfiguration.read(bytes, file: nodeFile),
            let pid = RunningNodeFinder.process(of: node.dataDirectory)
        else { return false }
        return kill(pid, SIGUSR2) == 0
    }

    private static func awaitNewCredentials(_ client: ClusterAdminClient) throws(CommandError) -> ExitCode {
        Terminal.writeNotice("the running node does not accept the node file's credentials; upgrading it by SIGUSR2")
        let deadline = Instant.now() + signalTimeout
        while true {
            do {
                let node = try client.send(expecting: NodeDocument.self, .get("/v1/node"))
                _ = try client.wait(quorumTimeout) { _ in true }
                Terminal.write(
                    "process \(node.pid) of version \(node.version) has taken over, with the new credentials\n")
                return .success
            } catch {
                guard Instant.now() < deadline else {
                    throw CommandError(
                        .failure, lines: error.lines + ["no new process took over; the node's log says why"])
                }
                sleep(for: .milliseconds(50))
            }
        }
    }
}
