import Admin
import HTTP
import Model
import Node
import Posix
import Raft
import State

struct MembersListCommand: Command {
    static let syntax = CommandSyntax(
        name: "members list", section: .nodes, options: OptionSyntax.access + [.format],
        summary: "Lists the cluster's voters and learners.",
        examples: [("gwnode members list --format json", "List the members as JSON")])

    private let options: CommonOptions

    init(_ arguments: ParsedArguments) throws(UsageError) { options = try CommonOptions(arguments) }

    func run() throws(CommandError) {
        let members = try options.access.makeClient().status().nodes
        options.format.write(MembersDocument(members: members), or: MemberListFormatter.table(members).text)
    }
}

struct MembersAddCommand: Command {
    static let syntax = CommandSyntax(
        name: "members add", section: .nodes,
        options: [
            .value("--id", "N", "The new node's id. It must never have been used in this cluster."),
            .value("--name", "NAME", "The new node's name."),
            .value("--raft", "HOST:PORT", "Address at which the other nodes reach the new node."),
            .value("--admin", "HOST:PORT", "Address of its admin API, or unix:PATH for a socket on its machine."),
            .flag("--learner", "Add a learner: it serves clients but never votes."),
            .value("--ask", "ADDRESS[,...]", OptionSyntax.endpointsSummary),
            .value("--config", "FILE", "Contact the peers listed in this node file."), .tokenFile,
        ] + OptionSyntax.certificate,
        summary: "Adds a node to a cluster that was set up by hand.",
        details: """
            Run it on any node, then start the new node with `join: true` in its node file. The new node copies the \
            cluster's state and becomes a voter once it has caught up. If the cluster has its own CA, the command \
            prints a `gwnode join` that fetches the new node's certificate before its first start.
            """,
        examples: [
            (
                "gwnode members add --id 4 --name gw4 --raft 10.0.0.4:8101 --admin 10.0.0.4:8091",
                "Add gw4, then start it: gwnode run --config gw4.json5"
            )
        ])

    private let access: AdminClientOptions
    private let id: Int
    private let document: NewMemberDocument

    init(_ arguments: ParsedArguments) throws(UsageError) {
        func required(_ option: String) throws(UsageError) -> String {
            if let value = arguments.value(option) { return value }
            throw UsageError("members add needs \(option); see `gwnode help members add`")
        }
        func address(_ option: String) throws(UsageError) -> HostPort {
            let text = try required(option)
            if let address = HostPort(parsing: text) { return address }
            throw UsageError(option, text, isNot: "HOST:PORT, such as 10.0.0.4:8101")
        }
        id = try ParsedArguments.number(required("--id"), named: "--id", in: NodeConfiguration.nodeIDRange)
        let (name, raft, text) = (try required("--name"), try address("--raft"), try required("--admin"))
        let socket = text.hasPrefix(AdminAddress.unixPrefix) ? AdminAddress(parsing: text) : nil
        let admin = if let socket { socket } else { AdminAddress.tcp(try address("--admin")) }
        document = NewMemberDocument(name: name, raft: "\(raft)", admin: "\(admin)", votes: !arguments.has("--learner"))
        // Here --admin is the new node's address, so --ask selects the nodes to contact.
        access = try AdminClientOptions(arguments, endpoints: "--ask")
    }

    func run() throws(CommandError) {
        let client = try access.makeClient()
        let before: StatusDocument = try client.status()
        try client.send(.put("/v1/members/\(id)", json: document))
        let after: StatusDocument = try client.status()
        ClusterTrust.announcementRequirement.warnIfWayBackEnded(from: before, to: after)
        let name = printable(document.name)
        let futureRole = document.votes ? "becomes a voter once it has started and caught up" : "stays a learner"
        Terminal.write("\(name) (\(id)) was added to the cluster; it \(futureRole)\n")
        Terminal.write("Its node file needs `join: true` and these peers:\n")
        Terminal.write(MemberListFormatter.peers(after.nodes))
        guard try client.send(expecting: AuthorityDocument.self, .get("/v1/ca")).certificate != nil else { return }
        let token: NewJoinTokenDocument = try client.send(
            expecting: NewJoinTokenDocument.self, .post("/v1/join-tokens", json: JoinTokenRequestDocument(uses: 1)))
        Terminal.write(
            "Before its first start, and before \(token.expiryText), fetch its certificate there:\n"
                + "  \(token.joinCommand) --config \(ServiceEnvironment.nodeFile)\n")
    }
}

struct MembersPromoteCommand: Command {
    static let syntax = CommandSyntax(
        name: "members promote", section: .nodes, operands: "NODE", operandCount: 1...1, options: OptionSyntax.access,
        summary: "Promotes a learner to voter once it has caught up.",
        details: "NODE is a name or an id. This also cancels a queued demotion.",
        examples: [("gwnode members promote gw5", "Let gw5 vote")])

    private let access: AdminClientOptions
    private let node: String

    init(_ arguments: ParsedArguments) throws(UsageError) {
        (access, node) = (try .init(arguments), arguments.operands[0])
    }

    func run() throws(CommandError) {
        let client = try access.makeClient()
        let member = try client.member(node)
        guard member.member != .voter || member.transition != nil else {
            return Terminal.write("\(printable(member.name)) (\(member.id)) is already a voter\n")
        }
        try client.send(.put("/v1/members/\(member.id)/vote", []))
        Terminal.write("\(printable(member.name)) (\(member.id)) becomes a voter once it has caught up\n")
    }
}

struct MembersDemoteCommand: Command {
    static let syntax = CommandSyntax(
        name: "members demote", section: .nodes, operands: "NODE", operandCount: 1...1,
        options: OptionSyntax.access + [
            .flag("--force", "Queue the demotion of a needed voter or of the last gateway.")
        ],
        summary: "Makes a voter a learner.",
        details: """
            NODE is a name or an id. A learner keeps serving its own address, but neither votes nor leads until \
            `gwnode members promote`. If the node is the leader, it transfers leadership first.
            """,
        examples: [("gwnode members demote gw2", "Keep gw1 serving when gw2, the only other voter, is off")])

    private let access: AdminClientOptions
    private let node: String
    private let isForced: Bool

    init(_ arguments: ParsedArguments) throws(UsageError) {
        (access, node, isForced) = (try .init(arguments), arguments.operands[0], arguments.has("--force"))
    }

    func run() throws(CommandError) {
        let client = try access.makeClient()
        let member = try client.member(node)
        try client.send(.delete("/v1/members/\(member.id)/vote" + (isForced ? "?force=true" : "")))
        let isDone = try client.wait(.seconds(10)) { $0.nodes.contains { $0.id == member.id && $0.member == .learner } }
        Terminal.write(
            "\(printable(member.name)) (\(member.id)) "
                + (isDone
                    ? "is a learner\n"
                    : "becomes a learner once the others can do without it; `members promote` cancels that\n"))
        Terminal.write(ClusterStatusFormatter.failoverText(try client.status()))
    }
}

struct MembersRemoveCommand: Command {
    static let syntax = CommandSyntax(
        name: "members remove", section: .nodes, operands: "NODE", operandCount: 1...1,
        options: OptionSyntax.access + [
            .flag("--force", "Queue the removal of a needed voter or of the last gateway.")
        ] + OptionSyntax.approval,
        summary: "Permanently removes a node, whether it is up or down.",
        details: """
            NODE is a name or an id. If the node is the leader, it transfers leadership first. A running node finishes \
            its in-flight requests and exits with code 4. The id can never be reused.

            The command is refused if no running node could serve clients afterwards, or if the running voters would be \
            no majority.
            """,
        examples: [("gwnode members remove gw1", "Remove gw1 after gw4 has replaced it")])

    private let access: AdminClientOptions
    private let node: String
    private let approval: ChangeApproval
    private let isForced: Bool

    init(_ arguments: ParsedArguments) throws(UsageError) {
        (access, node) = (try .init(arguments), arguments.operands[0])
        (approval, isForced) = (ChangeApproval(arguments), arguments.has("--force"))
    }

    func run() throws(CommandError) {
        let client = try access.makeClient()
        let member = try client.member(node)
        let status = try client.status()
        // The node checks this too, but only after the prompt.
        let refusal = status.quorum ? ClusterAvailability(status).refusal(of: .remove(NodeID(member.id))) : nil
        if let refusal, !isForced { throw CommandError(.failure, printable("\(refusal)")) }
        guard
            let approved = try approval.approve(.memberRemoval(member, status), as: "Permanently remove \(member.name)")
        else {
            return
        }
        let name = "\(printable(member.name)) (\(member.id))"
        let isResponder = (try? client.send(expecting: NodeDocument.self, .get("/v1/node")))?.id == member.id
        try approval.send(
            .delete("/v1/members/\(member.id)" + (isForced ? "?force=true" : "")), approvedWith: approved, client)
        if refusal != nil { return Terminal.write("\(name) will be removed once the others can do without it\n") }
        guard try client.waitForRemoval(of: member.id, isResponder: isResponder, RemovalDelay.limit + .seconds(10))
        else {
            throw CommandError(
                .failure,
                "the removal of \(name) has started but is not finished; it waits while the other running voters are "
                    + "no majority or include no gateway; see `gwnode members list`")
        }
        Terminal.write("\(name) was removed; its process stops, and its id can never be used again\n")
    }
}

struct MembersSecureCommand: Command {
    static let syntax = CommandSyntax(
        name: "members secure", section: .nodes,
        options: OptionSyntax.access + [
            .flag("--rotate", "Replace the CA and the keys if the cluster already has them.")
        ],
        summary: "Gives the cluster its own CA, and each node a new key.",
        details: """
            A cluster that was set up by hand switches to TLS without an outage, and accepts `gwnode join` from then \
            on. A new cluster does that by itself. All members must be running. A rotation also revokes all join tokens.
            """,
        examples: [
            ("gwnode members secure", "Secure a cluster that runs without TLS"),
            ("gwnode members secure --rotate", "After a machine was stolen"),
        ])

    private let access: AdminClientOptions
    private let rotates: Bool

    init(_ arguments: ParsedArguments) throws(UsageError) {
        (access, rotates) = (try .init(arguments), arguments.has("--rotate"))
    }

    func run() throws(CommandError) {
        let client = try access.makeClient()
        let before = try client.send(expecting: AuthorityDocument.self, .get("/v1/ca"))
        if before.rotation == nil {
            guard before.certificate == nil || rotates else {
                return Terminal.write("the cluster already has its own CA; --rotate replaces it\n")
            }
            let down = try client.status().nodes.filter { !$0.alive }.map(\.name).joined(separator: ", ")
            guard down.isEmpty else {
                throw CommandError(.failure, "all members must take part; start or remove \(down) first")
            }
            try client.send(.post("/v1/ca/rotate", []))
        }
        var latest = before
        let deadline = Instant.now() + .seconds(60)
        while latest.certificate == before.certificate {
            guard Instant.now() < deadline else {
                let waiting =
                    latest.waitingFor.isEmpty ? "" : " and waits for \(latest.waitingFor.joined(separator: ", "))"
                throw CommandError(.failure, "the change has started\(waiting); see `gwnode status`")
            }
            sleep(for: .milliseconds(100))
            latest = (try? client.send(expecting: AuthorityDocument.self, .get("/v1/ca"))) ?? latest
        }
        Terminal.write(
            before.certificate == nil
                ? "all nodes use TLS with the cluster's own CA; to add a machine, run `gwnode join-tokens create`\n"
                : "all nodes use the new CA; clients of the remote admin API need the new tls/ca.crt from a data directory\n"
        )
    }
}

struct LeaderTransferCommand: Command {
    static let syntax = CommandSyntax(
        name: "leader transfer", section: .nodes,
        options: OptionSyntax.access + [.value("--to", "NODE", "Name or id of the new leader. Default: automatic.")],
        summary: "Moves leadership and virtual addresses to another node.",
        details: """
            Connections that cannot migrate stay with the previous leader for up to an hour, or for moveTimeout if its \
            node file sets one. Without forwarding, requests in flight get moveTimeout (default: 2s) to finish. The \
            command returns when the other node has become the leader, and says how many requests were cut. If a third \
            node takes over instead, the command names it and fails.
            """,
        examples: [("gwnode leader transfer --to gw2", "Make gw2 the leader")])

    private let access: AdminClientOptions
    private let node: String?

    init(_ arguments: ParsedArguments) throws(UsageError) {
        (access, node) = (try .init(arguments), arguments.value("--to"))
    }

    func run() throws(CommandError) {
        let client = try access.makeClient()
        let before = try client.status()
        var target: StatusDocument.Node?
        if let node { target = try client.member(node) }
        if let target, target.id == before.leader {
            return Terminal.write("\(printable(target.name)) (\(target.id)) is already the leader\n")
        }
        let (leader, after) = try client.transferLeadership(from: before, to: target?.id)
        Terminal.write("\(printable(leader.name)) (\(leader.id)) leads, term \(after.term)\n")
        if let former = before.nodes.first(where: { $0.id == before.leader }) {
            Terminal.write(client.cutRequestsNotice(of: former))
        }
        Terminal.write(ForwardingFormatter.cutConnections(from: before, to: after))
    }
}
