import Admin
import Configuration
import Glibc
import HTTP
import Model
import Node
import Posix
import State

struct FailoverDrillCommand: Command {
    static let syntax = CommandSyntax(
        name: "drill", section: .observe,
        options: OptionSyntax.access + [
            .value("--kind", "KIND", "Fault to inject: kill, stop, cut or transfer. Default: transfer."),
            .value("--count", "N", "Number of rounds, 1 to 1000. Default: 5."),
            .value("--listener", "NAME", "Listener to test. Default: the first for HTTP and the first for HTTPS."),
            .value("--host", "NAME", "Name for the Host header and SNI. Default for HTTPS: one of the listener's."),
            .value("--connections", "N", "Open connections per listener, 0 to 200. Default: 10, or 0 on loopback."),
            .flag("--yes", "Do not ask for confirmation."), .format,
        ],
        summary: "Injects a fault into the leader and measures the failover.",
        details: """
            Faults: kill sends the leader SIGKILL, stop sends SIGSTOP, cut blocks its traffic to the other nodes with \
            nftables, transfer is a planned move without a fault. The first three need root on a voter's machine; if \
            another node is the leader, leadership is transferred to the local node first.

            Each round starts when the cluster is healthy. Times count from the fault: DETECTION until another node \
            notices, ELECTION until there is a new leader, ADDRESS until it holds the virtual addresses, FIRST ANSWER \
            until clients are served again. LOST counts failed requests; a test client sends one every 5 ms, or \
            20 ms with HTTPS. SURVIVED counts the connections that were idle during the fault and served a request \
            after it. A dash means that the event was not observed.

            The drill always reverts its fault, even after ^C. It exits with 0 if every round succeeded.
            """,
        examples: [
            ("gwnode drill --kind kill --count 30", "Kill the leader 30 times, in the demo or on a node"),
            ("gwnode drill --count 10", "Run ten planned moves, from any machine"),
        ])

    private let options: CommonOptions
    private let kind: DrillFaultKind
    private let count: Int
    private let isConfirmed: Bool
    private let clients: DrillClientOptions

    init(_ arguments: ParsedArguments) throws(UsageError) {
        kind = try arguments.choice("--kind") ?? .transfer
        count = try arguments.number("--count", in: 1...1000) ?? 5
        (options, isConfirmed) = (try .init(arguments), arguments.has("--yes"))
        clients = DrillClientOptions(
            listener: arguments.value("--listener"),
            host: try arguments.value(
                "--host", as: "a host name, such as shop.example.org", where: { isHostName($0[...]) }),
            connections: try arguments.number("--connections", in: 0...200))
    }

    func run() throws(CommandError) {
        let client = try options.access.makeClient()
        let status = try client.status()
        guard status.anycast != true else {
            throw CommandError(
                .failure,
                "a drill measures the move of an address, and with anycast none moves; to test the routers, use "
                    + "`gwnode node drain`, or stop a node")
        }
        let listeners = try listeners(client)
        try checkPreconditions(status)
        if kind.isFault, !isConfirmed, !isOnOneMachine(status) { try confirm(status) }
        let signalHandler = try CommandError.wrap(DrillSignalHandler.init)
        if !kind.isFault, FailoverDrill.remoteTargets(status) == [] {
            Terminal.writeNotice(
                "moves to and from this machine lose the drill's own requests, but not those of other clients; "
                    + "run the drill on another machine")
        }
        let connections = clients.connectionCount(at: listeners[0].address.ip)
        let drill = FailoverDrill(client, kind, listeners: listeners, connections: connections, signalHandler)
        let failure =
            switch options.format {
            case .json: printDocument(drill, status)
            case .table: printRounds(drill, status, listeners)
            }
        if failure != nil { throw CommandError(.failure) }
    }

    /// Runs the rounds and prints them as JSON. Returns the reason if one has failed.
    private func printDocument(_ drill: FailoverDrill, _ status: StatusDocument) -> String? {
        var document = FailoverDrillDocument(cluster: status.cluster, kind: kind.rawValue)
        let error = runRounds(drill) { _, round, from, to in document.rounds.append(.init(round, from: from, to: to)) }
        document.error = error
        Terminal.write(bytes: AdminResponse.json(document).body)
        return error
    }

    /// Runs the rounds and prints a line after each. Returns the reason if one has failed.
    private func printRounds(_ drill: FailoverDrill, _ status: StatusDocument, _ listeners: [DrillListener]) -> String?
    {
        let targets = listeners.map { listener in
            let target =
                status.virtualAddresses.count == 1 ? listener.url : "a virtual address on port \(listener.address.port)"
            return "\(target) every \(Int(listener.requestInterval.milliseconds)) ms"
        }.joined(separator: " and ")
        Terminal.write(
            printable("\(kind.rawValue) of cluster \(status.cluster)'s leader; a test client requests \(targets)")
                + "\n")
        var report = FailoverDrillFormatter(showsSurvival: clients.connectionCount(at: listeners[0].address.ip) > 0)
        Terminal.write(report.heading + "\n")
        let error = runRounds(drill) { number, round, from, to in
            report.add(round)
            let leaders = printable("\(from) -> \(to ?? "?")")
            for line in report.lines(number, round, leaders: leaders) { Terminal.write(line + "\n") }
        }
        for line in report.summary + report.explanationOfLosses(at: listeners[0].address.ip) {
            Terminal.write(line + "\n")
        }
        return error
    }

    /// Passes the result of each round to `record`. If a round fails, prints the reason and returns it.
    private func runRounds(
        _ drill: FailoverDrill, record: (_ number: Int, FailoverDrillRoundResult, _ from: String, _ to: String?) -> Void
    ) -> String? {
        for number in 1...count {
            do throws(FailoverDrillError) {
                let (round, from, to) = try drill.runRound()
                record(number, round, from, to)
            } catch {
                let message =
                    switch error {
                    case .interrupted: "interrupted in round \(number); the fault is repaired"
                    case .failed(let reason): "round \(number) failed: \(printable(reason))"
                    }
                Terminal.writeError(message)
                return message
            }
        }
        return nil
    }

    /// Returns the listeners to test, at the first virtual address.
    private func listeners(_ client: ClusterAdminClient) throws(CommandError)
        -> [DrillListener]
    {
        let text = try client.send(.get("/v1/config")).body
        guard
            let configuration = try? GatewayConfiguration.load(text, file: "the configuration in force", as: .stored)
                .value
        else {
            throw CommandError(
                .failure, "cannot read the configuration in force; do the nodes run another version of gwnode?")
        }
        // The status of a node that has just restarted may not have the addresses yet.
        guard let address = configuration.virtualAddresses.first else {
            throw CommandError(.failure, "the cluster has no virtual address; add one to test failover")
        }
        return try DrillListener.select(from: configuration, at: address, clients)
    }

    /// Throws if this kind of failover drill cannot run on this machine or cluster. Call it before injecting any fault.
    private func checkPreconditions(_ status: StatusDocument) throws(CommandError) {
        guard kind.isFault else { return }
        let voters = status.nodes.filter { $0.member == .voter }
        let survivors = voters.count - 1
        guard survivors * 2 > voters.count else {
            throw CommandError(
                .failure,
                "only \(survivors) of \(voters.count) voters would remain, which is not a quorum; see `gwnode status`")
        }
        if kind == .cut, isOnOneMachine(status) {
            throw CommandError(
                .failure, "cut needs nodes on different machines; on one machine, use --kind kill or stop")
        }
        // The failover drill injects a fault only when all nodes are up, so tell the user which ones it is waiting for.
        for node in status.nodes where !node.alive {
            Terminal.writeNotice("waiting for \(printable(node.name)), which is down")
        }
        _ = try FailoverDrill.targetProcess(status, kind)
        guard kind == .cut else { return }
        do throws(NetworkPartitionInjector.PartitionError) { _ = try NetworkPartitionInjector() } catch {
            throw CommandError(.failure, error.reason)
        }
    }

    /// Returns whether all nodes use loopback addresses, as in the demo.
    private func isOnOneMachine(_ status: StatusDocument) -> Bool {
        status.nodes.allSatisfy { HostPort(parsing: $0.raft)?.numericAddress?.ip.isLoopback == true }
    }

    private func confirm(_ status: StatusDocument) throws(CommandError) {
        let plan =
            "would \(kind.actionDescription) in cluster \(printable(status.cluster)), \(counted(count, "time")), "
            + "and some requests fail each time"
        guard options.format == .table, isatty(STDIN_FILENO) == 1 else {
            throw CommandError(.failure, "\(plan); add --yes to confirm")
        }
        Terminal.write("\(plan). Continue? [y/N] ")
        guard readLine()?.lowercased() == "y" else { throw CommandError(.failure, "canceled; nothing was changed") }
    }
}
