import Admin
import Model
import Node
import Posix
import State

struct NodeDrainCommand: Command {
    static let syntax = CommandSyntax(
        name: "node drain", section: .nodes, operands: "NODE", operandCount: 1...1,
        options: OptionSyntax.access + [
            .value("--timeout", "DURATION", "Stop waiting for connections after this time, such as 5m or 0s."),
            .flag("--wait", "Also wait until other nodes can take every address, or fail."),
        ] + OptionSyntax.approval,
        summary: "Moves the virtual addresses off a node for maintenance.",
        details: """
            NODE is a name or an id. Leadership moves too. Requests and streams that cannot migrate run until they end, \
            for up to an hour. After --timeout, or without forwardConnections, they get moveTimeout (default: 10s), and \
            are then cut. The command returns when the node serves none of them any more, and says how many were cut. \
            Progress goes to standard error. Ctrl-C leaves the drain in force, and cancels only --timeout.

            Until `gwnode node undrain`, even after restarts, the node leads only if no other node can. It still serves \
            its own addresses, and its /readyz returns 503. With --strict, the command succeeds only if the node is safe \
            to switch off.
            """,
        examples: [
            ("gwnode node drain gw1", "Prepare gw1 for maintenance"),
            ("gwnode node drain gw1 --timeout 5m", "Cut the streams that have not ended after five minutes"),
        ])

    private static let reportTimeout = Nanoseconds.seconds(2)
    private static let silenceTimeout: Nanoseconds = .seconds(10)

    private let access: AdminClientOptions
    private let node: String
    private let waits: Bool
    private let timeout: Nanoseconds?
    private let approval: ChangeApproval

    init(_ arguments: ParsedArguments) throws(UsageError) {
        (access, node, waits) = (try .init(arguments), arguments.operands[0], arguments.has("--wait"))
        timeout = try arguments.value("--timeout", as: "a duration such as 5m or 0s", parseDuration)
        approval = ChangeApproval(arguments)
    }

    func run() throws(CommandError) {
        let client = try access.makeClient()
        let member = try client.member(node)
        let name = "\(printable(member.name)) (\(member.id))"
        let before = try client.status()
        let letsConnectionsRun: Bool = timeout != Nanoseconds.zero
        if letsConnectionsRun { warnIfNotForwarding(member, before) }
        guard let approved = try approval.approve(.drain(member, before), as: "Drain \(name)") else { return }
        let path = "/v1/members/\(member.id)/drain"
        try approval.send(.put("\(path)?wait=\(letsConnectionsRun)", []), approvedWith: approved, client)
        // A drain that stayed would count against the next attempt on every other node.
        func undo() -> Bool { !member.drained && (try? client.send(.delete(path))) != nil }
        let held: [String] = before.virtualAddresses.filter { $0.holder == member.id }.map(\.address)
        var tracker = DrainTracker(of: member, holding: held, waitsForAllAddresses: waits, at: .now())
        if !letsConnectionsRun { tracker.endWaiting(at: .now()) }
        let last = try follow(member, named: name, &tracker, client, undo: undo) { () throws(CommandError) in
            try approval.send(.put("\(path)?wait=false", []), approvedWith: approved, client)
        }
        report(on: member, named: name, from: before, to: last, expectsCuts: tracker.expectsCuts, client)
        guard approval.refusesHarm else { return }
        // Another node may have failed or been drained meanwhile.
        let isSafe = try client.wait(Self.reportTimeout) { status in
            !status.nodes.contains { $0.id == member.id && $0.drain?.safeToSwitchOff == false }
        }
        if isSafe { return }
        guard undo() else {
            throw CommandError(.failure, "\(name) stays drained, but is not safe to switch off; see `gwnode status`")
        }
        throw CommandError(.failure, "\(name) is not safe to switch off, so the drain was undone; see `gwnode status`")
    }

    private func report(
        on member: StatusDocument.Node, named name: String, from before: StatusDocument, to last: StatusDocument,
        expectsCuts: Bool, _ client: ClusterAdminClient
    ) {
        if last.anycast == true {
            let isHolder = last.virtualAddresses.contains { $0.allHolders.contains(member.id) }
            Terminal.write(
                isHolder
                    ? "\(name) announces the virtual addresses until another node does\n"
                    : "\(name) has withdrawn the virtual addresses\n")
        }
        guard last.leader != member.id else {
            return Terminal.write("\(name) is drained, but leads until another healthy voter can take over\n")
        }
        let leader = last.nodes.first { $0.id == last.leader }
        let leaderName = leader.map { printable($0.name) } ?? "another node"
        Terminal.write("\(name) is drained; \(leaderName) leads, term \(last.term)\n")
        Terminal.write(
            client.cutRequestsNotice(of: member, expectsCuts: expectsCuts)
                + ForwardingFormatter.cutConnections(from: before, to: last))
        if let drained = last.nodes.first(where: { $0.id == member.id }) { warnIfUnsafe(drained, last) }
    }

    private func warnIfNotForwarding(_ member: StatusDocument.Node, _ status: StatusDocument) {
        guard member.alive, status.leadsOrHoldsAddress(member.id) || member.ownedConnectionsText != nil,
            member.forwarding == nil || member.forwarding?.obstacle != nil
        else { return }
        Terminal.writeNotice("\(printable(member.name)) does not forward connections, so moveTimeout applies")
    }

    /// Shows the progress of the drain, and returns the status in which it has finished.
    private func follow(
        _ member: StatusDocument.Node, named name: String, _ tracker: inout DrainTracker, _ client: ClusterAdminClient,
        undo: () -> Bool, endWaiting: () throws(CommandError) -> Void
    ) throws(CommandError) -> StatusDocument {
        let start: Instant = .now()
        while true {
            let status: StatusDocument = try patientStatus(client)
            if let line = tracker.observe(status, at: .now()) { Terminal.writeNotice(line) }
            let remainder: String
            switch tracker.phase {
            case .finished: return status
            case .undrained: throw CommandError(.failure, "\(name) has been undrained meanwhile")
            case .movingAddresses: remainder = "leads or holds an address"
            case .awaitingClaim: remainder = "has no successor that holds its addresses"
            case .servingConnections: remainder = "serves connections"
            }
            guard Instant.now() < tracker.deadline else {
                let remainsHere: Bool = status.virtualAddresses.contains { $0.remainsOn == member.id }
                if tracker.phase == .awaitingClaim || remainsHere, undo() {
                    throw CommandError(
                        .failure,
                        "no other node has claimed the addresses of \(name), so the drain was undone; see `gwnode status`"
                    )
                }
                throw CommandError(.failure, "\(name) is drained but still \(remainder); see `gwnode status`")
            }
            let elapsed: Nanoseconds = Instant.now() - start
            if let timeout, elapsed >= timeout, tracker.isWaiting {
                try endWaiting()
                tracker.endWaiting(at: .now())
            }
            sleep(for: .milliseconds(elapsed > .seconds(2) ? 250 : 50))
        }
    }

    /// A drain can last an hour, so a moment in which no node answers must not end the command.
    private func patientStatus(_ client: ClusterAdminClient) throws(CommandError) -> StatusDocument {
        let deadline: Instant = .now() + Self.silenceTimeout
        while Instant.now() < deadline {
            if let status = try? client.status() { return status }
            sleep(for: .milliseconds(250))
        }
        return try client.status()
    }

    private func warnIfUnsafe(_ node: StatusDocument.Node, _ status: StatusDocument) {
        if node.drain?.safeToSwitchOff == false, let warning = ForwardingFormatter.drain(of: node, status) {
            Terminal.writeNotice(printable(warning))
        }
    }
}

struct NodeUndrainCommand: Command {
    static let syntax = CommandSyntax(
        name: "node undrain", section: .nodes, operands: "NODE", operandCount: 1...1, options: OptionSyntax.access,
        summary: "Lets a drained node lead and hold virtual addresses again.",
        details: "NODE is a name or an id. Nothing moves back immediately.",
        examples: [("gwnode node undrain gw1", "Return gw1 to service")])

    private let access: AdminClientOptions
    private let node: String

    init(_ arguments: ParsedArguments) throws(UsageError) {
        (access, node) = (try .init(arguments), arguments.operands[0])
    }

    func run() throws(CommandError) {
        let client = try access.makeClient()
        let member = try client.member(node)
        try client.send(.delete("/v1/members/\(member.id)/drain"))
        Terminal.write("\(printable(member.name)) (\(member.id)) is no longer drained\n")
    }
}
