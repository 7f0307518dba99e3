import Admin
import Node
import State

struct SecretsListCommand: Command {
    static let syntax = CommandSyntax(
        name: "secrets list", section: .secure,
        options: OptionSyntax.access + [.format, .stale], summary: "Lists the secrets, without their values.")

    private let options: CommonOptions

    init(_ arguments: ParsedArguments) throws(UsageError) { options = try CommonOptions(arguments) }

    func run() throws(CommandError) {
        let document = try options.get(SecretsDocument.self, at: "/v1/secrets")
        let rows = document.secrets.map { [$0.name, $0.changedAt, $0.author] }
        options.format.write(document, or: TextTable(["SECRET", "CHANGED", "BY"], rows).text)
    }
}

struct SecretsSetCommand: Command {
    // A second operand is accepted so that the error about it does not quote the value.
    static let syntax = CommandSyntax(
        name: "secrets set", section: .secure, operands: "NAME", operandCount: 1...2,
        options: OptionSyntax.access + [.value("--file", "FILE", "Read the value from this file.")],
        summary: "Stores a secret in the cluster, or changes its value.",
        details: """
            Prompts for the value, or reads it from standard input. It is text of up to \
            \(ReplicatedSecrets.Limit.valueBytes) bytes, and a final line break is dropped. The gateway file refers to \
            it as `${secret:NAME}`. A new value takes effect at once, and no command shows it again.
            """,
        examples: [
            ("gwnode secrets set chat-key", "Prompt for the value"),
            ("gwnode secrets set chat-key --file chat.txt", "Read it from a file"),
        ])

    private let access: AdminClientOptions
    private let name: String
    private let file: String

    init(_ arguments: ParsedArguments) throws(UsageError) {
        guard arguments.operands.count == 1 else {
            throw UsageError("other users can see a command line; pipe the value in, use --file, or type it when asked")
        }
        (access, name) = (try .init(arguments), try arguments.storedName())
        file = arguments.value("--file") ?? CommandLineFileIO.standardStream
    }

    func run() throws(CommandError) {
        let client = try access.makeClient()
        let document = SecretDocument(value: try SecretInput.read("value", from: file, isNew: true))
        try client.send(.put("/v1/secrets/\(name)", json: document))
        Terminal.write("secret \(name) is set; refer to it as \"${secret:\(name)}\"\n")
    }
}

struct SecretsRemoveCommand: Command {
    static let syntax = CommandSyntax(
        name: "secrets remove", section: .secure, operands: "NAME", operandCount: 1...1, options: OptionSyntax.access,
        summary: "Removes a secret that the configuration does not use.")

    private let access: AdminClientOptions
    private let name: String

    init(_ arguments: ParsedArguments) throws(UsageError) {
        (access, name) = (try .init(arguments), try arguments.storedName())
    }

    func run() throws(CommandError) {
        try access.makeClient().send(.delete("/v1/secrets/\(name)"))
        Terminal.write("secret \(name) is removed\n")
    }
}
