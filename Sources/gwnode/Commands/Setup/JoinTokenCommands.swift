import Admin
import HTTP
import Node
import Posix
import State

struct JoinTokensCreateCommand: Command {
    static let syntax = CommandSyntax(
        name: "join-tokens create", section: .joinTokens,
        options: OptionSyntax.access + [
            .value("--uses", "N", "Number of machines that can join, 1 to 64. Default: 2."),
            .value("--ttl", "DURATION", "Time until the token expires. Default: 1h."), .format,
        ],
        summary: "Creates a token for `gwnode join`.",
        details: "The token is shown only once. A machine that joins receives all of the cluster's secrets.",
        examples: [("gwnode join-tokens create --uses 1 --ttl 10m", "Admit one machine within ten minutes")])

    private let options: CommonOptions
    private let request: JoinTokenRequestDocument

    init(_ arguments: ParsedArguments) throws(UsageError) {
        request = JoinTokenRequestDocument(
            uses: try arguments.number("--uses", in: JoinTokenRecord.Limit.uses),
            ttlSeconds: try arguments.seconds("--ttl"))
        options = try CommonOptions(arguments)
    }

    func run() throws(CommandError) {
        let client = try options.access.makeClient()
        let token = try client.send(expecting: NewJoinTokenDocument.self, .post("/v1/join-tokens", json: request))
        options.format.write(token, or: Self.instructions(for: token))
    }

    static func instructions(for token: NewJoinTokenDocument) -> String {
        """
        To add up to \(counted(token.usesLeft, "machine")) until \(token.expiryText), run on each:
          \(token.joinCommand)

        """
    }
}

extension NewJoinTokenDocument {
    var expiryText: String { "\(printable(String(expiresAt.prefix(16).replacing("T", with: " ")))) UTC" }

    var joinCommand: String {
        let parsed: HostPort? = HostPort(parsing: address)
        let host: String = parsed.flatMap { $0.port == MachineOptions.defaultRaftPort ? $0.host : nil } ?? address
        return "gwnode join \(printable(host)) \(printable(token))"
    }
}

struct JoinTokensListCommand: Command {
    static let syntax = CommandSyntax(
        name: "join-tokens list", section: .joinTokens,
        options: OptionSyntax.access + [.format], summary: "Lists the join tokens that are still valid.")

    private let options: CommonOptions

    init(_ arguments: ParsedArguments) throws(UsageError) { options = try CommonOptions(arguments) }

    func run() throws(CommandError) {
        let document = try options.get(JoinTokensDocument.self, at: "/v1/join-tokens")
        let rows = document.tokens.map { [$0.id, "\($0.usesLeft)", $0.expiresAt] }
        let table = TextTable(["ID", "USES LEFT", "EXPIRES"], rows, rightAligned: [1])
        options.format.write(document, or: rows.isEmpty ? "no valid join tokens\n" : table.text)
    }
}

struct JoinTokensRevokeCommand: Command {
    static let syntax = CommandSyntax(
        name: "join-tokens revoke", section: .joinTokens,
        operands: "ID", operandCount: 1...1, options: OptionSyntax.access, summary: "Revokes a join token.",
        details: "Nodes that have joined with it stay in the cluster.",
        examples: [("gwnode join-tokens revoke 5f3a0c11d2b7e946", "Revoke a token from the list")])

    private let access: AdminClientOptions
    private let id: JoinToken.ID

    init(_ arguments: ParsedArguments) throws(UsageError) {
        guard let id = JoinToken.ID(parsing: arguments.operands[0]) ?? JoinToken(parsing: arguments.operands[0])?.id
        else { throw UsageError("this is not the ID of a join token; see `gwnode join-tokens list`") }
        (access, self.id) = (try .init(arguments), id)
    }

    func run() throws(CommandError) {
        try access.makeClient().send(.delete("/v1/join-tokens/\(id)"))
        Terminal.write("join token \(id) was revoked\n")
    }
}

struct JoinTokensGenerateCommand: Command {
    static let syntax = CommandSyntax(
        name: "join-tokens generate", section: .joinTokens,
        summary: "Prints a token for a cluster that does not exist yet.",
        details:
            "Pass it to both `gwnode init` and `gwnode join`, so that all machines can be set up at the same time.",
        examples: [("gwnode join-tokens generate > token", "Prepare a token for cloud-init")])

    init(_: ParsedArguments) {}

    func run() { Terminal.write(JoinToken.random().text + "\n") }
}
