import Admin
import HTTP
import Model
import Node
import Posix

struct ConsumersListCommand: Command {
    static let syntax = CommandSyntax(
        name: "consumers list", section: .consumers, options: OptionSyntax.access + [.format, .stale],
        summary: "Lists the consumers, their groups and credentials.",
        details: "Only the first characters of a key are shown. The rest is not stored anywhere.")

    private let options: CommonOptions

    init(_ arguments: ParsedArguments) throws(UsageError) { options = try CommonOptions(arguments) }

    func run() throws(CommandError) {
        let document = try options.get(ConsumersDocument.self, at: "/v1/consumers")
        let rows = document.consumers.map { consumer in
            let credentials = consumer.keys.map(\.id) + (consumer.hasPassword ? ["password"] : [])
            return [consumer.name, consumer.groups.joined(separator: ", "), credentials.joined(separator: ", ")]
        }
        options.format.write(document, or: TextTable(["CONSUMER", "GROUPS", "CREDENTIALS"], rows).text)
    }
}

struct ConsumersAddCommand: Command {
    static let syntax = CommandSyntax(
        name: "consumers add", section: .consumers, operands: "NAME", operandCount: 1...1,
        options: OptionSyntax.access + OptionSyntax.approval + [
            .list("--group", "GROUP", "Put the consumer in this group. Repeatable.")
        ],
        summary: "Adds a consumer, or changes its groups.",
        details: "A consumer is an application or a person that uses routes with `auth`.",
        examples: [("gwnode consumers add mobile --group partners", "Add mobile to the group partners")])

    private let access: AdminClientOptions
    private let approval: ChangeApproval
    private let name: String
    private let groups: [String]

    init(_ arguments: ParsedArguments) throws(UsageError) {
        approval = ChangeApproval(arguments)
        (access, name, groups) = (try .init(arguments), arguments.operands[0], arguments.list("--group"))
    }

    func run() throws(CommandError) {
        let request = AdminClientRequest.put(path(of: name), json: ConsumerDocument(groups: groups))
        guard try approval.send(request, as: "Change the groups of \(name)", access.makeClient()) != nil else { return }
        let groupList = groups.isEmpty ? "no group" : "the groups \(groups.joined(separator: ", "))"
        Terminal.write(printable("consumer \(name) is set, in \(groupList); next: gwnode consumers key \(name)") + "\n")
    }
}

struct ConsumersKeyCommand: Command {
    static let syntax = CommandSyntax(
        name: "consumers key", section: .consumers, operands: "NAME", operandCount: 1...1,
        options: OptionSyntax.access + OptionSyntax.approval + [
            .value("--revoke", "KEY", "Revoke the key that starts with KEY, as `consumers list` shows it.")
        ],
        summary: "Creates or revokes an API key for a consumer.",
        details: """
            The key is the last line of the output, and it is shown only once. A consumer can have \
            \(APIConsumers.Limit.keys) keys, so you can rotate a key without downtime.
            """,
        examples: [
            ("gwnode consumers key mobile", "Create a key"),
            ("gwnode consumers key mobile --revoke gw_a1B2c3", "Revoke a key"),
        ])

    private let access: AdminClientOptions
    private let approval: ChangeApproval
    private let name: String
    private let keyToRevoke: String?

    init(_ arguments: ParsedArguments) throws(UsageError) {
        approval = ChangeApproval(arguments)
        (access, name, keyToRevoke) = (try .init(arguments), arguments.operands[0], arguments.value("--revoke"))
        if approval.isDryRun, keyToRevoke == nil { throw UsageError("--dry-run needs --revoke") }
    }

    func run() throws(CommandError) {
        let client = try access.makeClient()
        if let key = keyToRevoke {
            let request = AdminClientRequest.delete("\(path(of: name))/keys/\(PercentEncoding.encode(key))")
            guard try approval.send(request, as: "Revoke \(key)", client) != nil else { return }
            return Terminal.write(printable("key \(key) of \(name) is revoked") + "\n")
        }
        let response = try client.send(expecting: NewKeyDocument.self, .post("\(path(of: name))/keys", []))
        Terminal.write(printable("New key for \(name). It will not be shown again:") + "\n")
        // The key is alone on the last line, so that scripts can extract it.
        Terminal.write(printable(response.key) + "\n")
    }
}

struct ConsumersPasswordCommand: Command {
    static let syntax = CommandSyntax(
        name: "consumers password", section: .consumers, operands: "NAME", operandCount: 1...1,
        options: OptionSyntax.access + OptionSyntax.approval + [.flag("--remove", "Remove the password.")],
        summary: "Sets the password of a consumer.",
        details: """
            Prompts for the password, or reads the first line of standard input. Clients send it, with the consumer's \
            name as the user name, on routes with `auth: ["basic"]`.
            """,
        examples: [("gwnode consumers password anna", "Prompt for a new password for anna")])

    private let access: AdminClientOptions
    private let approval: ChangeApproval
    private let name: String
    private let removes: Bool

    init(_ arguments: ParsedArguments) throws(UsageError) {
        approval = ChangeApproval(arguments)
        (access, name, removes) = (try .init(arguments), arguments.operands[0], arguments.has("--remove"))
        if approval.isDryRun, !removes { throw UsageError("--dry-run needs --remove") }
    }

    func run() throws(CommandError) {
        let client = try access.makeClient()
        if removes {
            let request = AdminClientRequest.delete("\(path(of: name))/password")
            guard try approval.send(request, as: "Remove the password", client) != nil else { return }
        } else {
            let password = try PasswordPrompt.read("New password for \(printable(name)): ")
            try client.send(.put("\(path(of: name))/password", json: PasswordDocument(password: password)))
        }
        Terminal.write(printable("the password of \(name) is \(removes ? "removed" : "set")") + "\n")
    }
}

struct ConsumersSignOutCommand: Command {
    static let syntax = CommandSyntax(
        name: "consumers sign-out", section: .consumers, operands: "NAME", operandCount: 1...1,
        options: OptionSyntax.access + [.flag("--all", "NAME is an auth provider: end all of its sessions.")],
        summary: "Ends a person's OpenID Connect sessions.",
        details: """
            NAME is the consumer as the access log shows it: the auth provider, a slash and the value of its \
            `consumerClaim`. To keep the person from signing in again, first disable their account at the issuer. \
            Their WebSockets and streams are closed.
            """,
        examples: [
            ("gwnode consumers sign-out staff/anna", "End the sessions of anna"),
            ("gwnode consumers sign-out staff --all", "Make everybody sign in again"),
        ])

    private let access: AdminClientOptions
    private let name: String
    private let isWholeProvider: Bool

    init(_ arguments: ParsedArguments) throws(UsageError) {
        (access, name, isWholeProvider) = (try .init(arguments), arguments.operands[0], arguments.has("--all"))
    }

    func run() throws(CommandError) {
        let client = try access.makeClient()
        guard isWholeProvider || name.contains("/") else {
            throw CommandError(.usage, printable("\(name) is not PROVIDER/NAME; to sign everybody out, add --all"))
        }
        let document = isWholeProvider ? SignOutDocument(provider: name) : SignOutDocument(consumer: name)
        try client.send(.post("/v1/sign-outs", json: document))
        Terminal.write(printable("all sessions of \(name) have ended") + "\n")
    }
}

struct ConsumersImportCommand: Command {
    static let syntax = CommandSyntax(
        name: "consumers import", section: .consumers, operands: "FILE", operandCount: 1...1,
        options: OptionSyntax.access + [
            .flag("--keys", "FILE has a name and an API key on each line, instead of a password hash."),
            .flag("--heading", "With --keys: skip the first line."),
            .flag("--no-heading", "With --keys: import the first line, even if it looks like a heading."),
            .list("--group", "GROUP", "Put the consumers in this group. Repeatable."),
        ],
        summary: "Imports an htpasswd file, or existing API keys.",
        details: """
            If any line is wrong, nothing is imported. Existing consumers keep their groups and keys. FILE may be - for \
            standard input.
            """,
        examples: [
            ("gwnode consumers import .htpasswd --group staff", "Import users with their passwords"),
            ("gwnode consumers import --keys keys.csv", "Import lines of NAME,KEY"),
        ])

    private let access: AdminClientOptions
    private let path: String
    private let kind: CredentialFile.Kind
    private let groups: [String]

    init(_ arguments: ParsedArguments) throws(UsageError) {
        (access, path, groups) = (try .init(arguments), arguments.operands[0], arguments.list("--group"))
        switch (arguments.has("--keys"), arguments.has("--heading"), arguments.has("--no-heading")) {
        case (false, false, false): kind = .passwords
        case (false, _, _): throw UsageError("--heading and --no-heading need --keys")
        case (true, true, true): throw UsageError("use --heading or --no-heading, not both")
        case (true, false, false): kind = .keys(hasHeading: nil)
        case (true, let hasHeading, _): kind = .keys(hasHeading: hasHeading)
        }
    }

    func run() throws(CommandError) {
        let client = try access.makeClient()
        let bytes = try CommandLineFileIO.read(path)
        let file = CredentialFile(bytes, kind, groups: groups)
        let name = CommandLineFileIO.displayName(of: path)
        guard file.problems.isEmpty else {
            let lines = file.problems.prefix(20).map { printable("\(name):\($0)") }
            throw CommandError(.failure, lines: lines + ["nothing was imported; wrong lines: \(file.problems.count)"])
        }
        if let line = file.headings.first { Terminal.writeNotice(printable("\(name):\(line): skipped as a heading")) }
        guard !file.consumers.isEmpty else { throw CommandError(.failure, printable("\(name) has no consumers")) }
        try client.send(.post("/v1/consumers", json: ConsumerImportDocument(consumers: file.consumers)))
        Terminal.write("imported \(counted(Set(file.consumers.map(\.name)).count, "consumer"))\n")
    }
}

struct ConsumersRemoveCommand: Command {
    static let syntax = CommandSyntax(
        name: "consumers remove", section: .consumers,
        operands: "NAME", operandCount: 1...1, options: OptionSyntax.access + OptionSyntax.approval,
        summary: "Removes a consumer. Its credentials stop working at once.")

    private let access: AdminClientOptions
    private let approval: ChangeApproval
    private let name: String

    init(_ arguments: ParsedArguments) throws(UsageError) {
        approval = ChangeApproval(arguments)
        (access, name) = (try .init(arguments), arguments.operands[0])
    }

    func run() throws(CommandError) {
        guard try approval.send(.delete(path(of: name)), as: "Remove \(name)", access.makeClient()) != nil else {
            return
        }
        Terminal.write(printable("consumer \(name) is removed") + "\n")
    }
}

private func path(of name: String) -> String { "/v1/consumers/\(PercentEncoding.encode(name))" }
