import Admin
import Configuration
import Glibc
import HTTP
import Model
import Node
import Posix
import State

/// Implements `gwnode drill`, which injects faults into the leader and measures the failover.
enum FailoverDrillCommand {
    static func run(
        _ client: ClusterAdminClient, _ kind: DrillFaultKind, count: Int, isConfirmed: Bool, _ format: OutputFormat,
        _ options: DrillClientOptions
    ) throws(CommandError) -> ExitCode {
        let status = try client.status()
        guard status.anycast != true else {
            throw CommandError(
                .failure,
                "a drill measures the move of an address, and with anycast none moves; to test the routers, use "
                    + "`gwnode node drain`, or stop a node")
        }
        let listeners = try listeners(client, status, options)
        try checkPreconditions(kind, status)
        if kind.isFault, !isConfirmed, !isOnOneMachine(status) {
            try confirm(kind, count, status, mayAsk: format == .table)
        }
        let signalHandler: DrillSignalHandler
        do throws(SystemError) { signalHandler = try DrillSignalHandler() } catch {
            throw CommandError(.failure, "\(error); \(error.hint)")
        }
        if !kind.isFault, FailoverDrill.remoteTargets(status) == [] {
            Terminal.writeNotice(
                "moves to and from this machine lose the drill's own requests, but not those of other clients; "
                    + "run the drill on another machine")
        }
        let drill = FailoverDrill(client, kind, listeners: listeners, connections: options.connections, signalHandler)
        switch format {
        case .json:
            var document = FailoverDrillDocument(cluster: status.cluster, kind: kind.rawValue)
            let error = runRounds(drill, count) { _, round, from, to in
                document.rounds.append(.init(round, from: from, to: to))
            }
            document.error = error
            Terminal.write(String(decoding: AdminResponse.json(document).body, as: UTF8.self))
            return document.error == nil ? .success : .failure
        case .table: return printRounds(drill, count, kind, status, listeners)
        }
    }

    private static func printRounds(
        _ drill: FailoverDrill, _ count: Int, _ kind: DrillFaultKind, _ status: StatusDocument,
        _ listeners: [DrillListener]
    ) -> ExitCode {
        let targets = listeners.map { listener in
            let target =
                status.virtualAddresses.count == 1 ? listener.url : "a virtual address on port \(listener.address.port)"
            return "\(target) every \(Int(listener.requestInterval.milliseconds)) ms"
        }.joined(separator: " and ")
        Terminal.write(
            printable("\(kind.rawValue) of cluster \(status.cluster)'s leader; a test client requests \(targets)")
                + "\n")
        var report = FailoverDrillFormatter()
        Terminal.write(FailoverDrillFormatter.heading + "\n")
        let error = runRounds(drill, count) { number, round, from, to in
            report.add(round)
            let leaders = printable("\(from) -> \(to ?? "?")")
            for line in FailoverDrillFormatter.lines(number, round, leaders: leaders) { Terminal.write(line + "\n") }
        }
        for line in report.summary + report.explanationOfLosses(at: listeners[0].address.ip) {
            Terminal.write(line + "\n")
        }
        return error == nil ? .success : .failure
    }

    /// Passes the result of each round to `record`. If a round fails, prints the reason and returns it.
    private static func runRounds(
        _ drill: FailoverDrill, _ count: Int,
        record: (_ number: Int, FailoverDrillRoundResult, _ from: String, _ to: String?) -> Void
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
    private static func listeners(
        _ client: ClusterAdminClient, _ status: StatusDocument, _ options: DrillClientOptions
    ) throws(CommandError) -> [DrillListener] {
        guard let address = status.virtualAddresses.first.flatMap({ IPAddress($0.address) }) else {
            throw CommandError(.failure, "the cluster has no virtual address; add one to test failover")
        }
        let text = try client.send(.get("/v1/config")).body
        guard
            let configuration = try? GatewayConfiguration.load(text, file: "the configuration in force", as: .stored)
                .value
        else {
            throw CommandError(
                .failure, "cannot read the configuration in force; do the nodes run another version of gwnode?")
        }
        return try DrillListener.select(from: configuration, at: address, options)
    }

    /// Throws if this kind of failover drill cannot run on this machine or cluster. Call it before injecting any fault.
    private static func checkPreconditions(_ kind: DrillFaultKind, _ status: StatusDocument) throws(CommandError) {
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
    private static func isOnOneMachine(_ status: StatusDocument) -> Bool {
        status.nodes.allSatisfy { HostPort(parsing: $0.raft)?.numericAddress?.ip.isLoopback == true }
    }

    private static func confirm(_ kind: DrillFaultKind, _ count: Int, _ status: StatusDocument, mayAsk: Bool)
        throws(CommandError)
    {
        let plan =
            "would \(kind.actionDescription) in cluster \(printable(status.cluster)), \(counted(count, "time")), "
            + "and some requests fail each time"
        guard mayAsk, isatty(STDIN_FILENO) == 1 else { throw CommandError(.failure, "\(plan); add --yes to confirm") }
        Terminal.write("\(plan). Continue? [y/N] ")
        guard readLine()?.lowercased() == "y" else { throw CommandError(.failure, "canceled; nothing was changed") }
    }
}
