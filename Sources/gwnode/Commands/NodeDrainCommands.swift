import Admin
import Model
import Node
import Posix
import State

struct NodeDrainCommand: Command {
    static let syntax = CommandSyntax(
        name: "node drain", section: .nodes, operands: "NODE", operandCount: 1...1, options: OptionSyntax.access,
        summary: "Moves the virtual addresses off a node for maintenance.",
        details: """
            NODE is a name or an id. Leadership moves too. Requests in flight get moveTimeout (default: 10s) to finish. \
            The command returns when the move is done, and says how many requests took longer and were cut. \
            Until `gwnode node undrain`, even after restarts, the node leads only if no other node can. It still serves \
            its own addresses, and its /readyz returns 503.
            """,
        examples: [("gwnode node drain gw1", "Prepare gw1 for maintenance")])

    /// The time to wait for a node to drain. It includes the time that in-flight requests get to finish first.
    private static let drainTimeout = NodeConfiguration.maxMoveTimeout + .seconds(5)

    private let access: AdminClientOptions
    private let node: String

    init(_ arguments: ParsedArguments) throws(UsageError) {
        (access, node) = (try .init(arguments), arguments.operands[0])
    }

    /// Waits until the node neither leads nor holds a virtual address, or until no other node could take over.
    func run() throws(CommandError) {
        let client = try access.makeClient()
        let member = try client.member(node)
        try client.send(.put("/v1/members/\(member.id)/drain", []))
        let name = "\(printable(member.name)) (\(member.id))"
        var last: StatusDocument?
        let isDrained = try client.wait(Self.drainTimeout) { status in
            last = status
            let holders = Set(status.virtualAddresses.flatMap(\.allHolders))
            let isHolder = holders.contains(member.id)
            if status.anycast == true {
                let isWithdrawing = isHolder && status.nodes.contains { !$0.drained && holders.contains($0.id) }
                return !isWithdrawing && status.leader != nil
                    && (status.leader != member.id || !hasSuccessor(status, of: member.id))
            }
            let isDrained = status.leader != nil && status.leader != member.id && !isHolder
            return isDrained || !hasSuccessor(status, of: member.id)
        }
        guard isDrained, let last else {
            throw CommandError(.failure, "\(name) is drained but still leads or holds an address; see `gwnode status`")
        }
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
        Terminal.write(client.cutRequestsNotice(of: member))
    }

    /// Returns whether a healthy voter other than `node` could become the leader.
    private func hasSuccessor(_ status: StatusDocument, of node: UInt64) -> Bool {
        status.nodes.contains { candidate in
            candidate.id != node && candidate.member == .voter && candidate.alive && !candidate.drained
                && candidate.transition != .leaving && status.isEligible(candidate)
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
