import Admin
import Configuration
import Glibc
import Model
import Node
import Posix

struct UpgradeCommand: Command {
    static let syntax = CommandSyntax(
        name: "upgrade", section: .run, options: OptionSyntax.access,
        summary: "Upgrades a running node without dropping connections.",
        details: """
            Install the new binary over the old one, then run this command on the same machine. The new process takes \
            over the listeners, idle connections, virtual addresses and leadership. The old process finishes WebSockets \
            and requests in flight; upgradeTimeout limits that time.

            The command returns once the new process has served for two seconds. If the upgrade fails, the old version \
            keeps serving, and the command prints the reason and exits with 1. SIGUSR2 starts an upgrade too.
            """,
        examples: [
            ("gwnode upgrade --config /etc/gwnode/node.json5", "Run on each node after installing the new version")
        ])

    private static let signalTimeout = Nanoseconds.seconds(30)
    /// The time for the new process to find its quorum, which a node that had none before never does.
    private static let quorumTimeout = Nanoseconds.seconds(5)

    private let access: AdminClientOptions

    init(_ arguments: ParsedArguments) throws(UsageError) { access = try AdminClientOptions(arguments) }

    func run() throws(CommandError) {
        let client = try access.makeClient(singleNode: true)
        let node: NodeDocument
        do { node = try client.send(expecting: NodeDocument.self, .get("/v1/node")) } catch {
            guard let nodeFile = access.credentialsFile, try signalNode(of: nodeFile) else { throw error }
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
    }

    /// Asks the running node to upgrade without the admin API, which does not know the file's new credentials yet.
    /// Returns false if the node does not run on this machine, or this user may not signal it.
    private func signalNode(of nodeFile: String) throws(CommandError) -> Bool {
        let bytes = try CommandLineFileIO.readConfiguration(nodeFile, as: .node)
        guard let node = try? NodeConfiguration.read(bytes, file: nodeFile),
            let pid = RunningNodeFinder.process(of: node.dataDirectory)
        else { return false }
        return kill(pid, SIGUSR2) == 0
    }

    private func awaitNewCredentials(_ client: ClusterAdminClient) throws(CommandError) {
        Terminal.writeNotice("the running node does not accept the node file's credentials; upgrading it by SIGUSR2")
        let deadline = Instant.now() + Self.signalTimeout
        while true {
            do {
                let node = try client.send(expecting: NodeDocument.self, .get("/v1/node"))
                _ = try client.wait(Self.quorumTimeout) { _ in true }
                Terminal.write(
                    "process \(node.pid) of version \(node.version) has taken over, with the new credentials\n")
                return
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
