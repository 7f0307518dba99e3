import Admin
import Configuration
import HTTP
import Model
import Node
import Posix

struct ConfigShowCommand: Command {
    static let syntax = CommandSyntax(
        name: "config show", section: .configure,
        options: OptionSyntax.access + [
            .value("--revision", "N", "Print this revision instead. See `gwnode config history`."),
            .value("--part", "NAME", "Print this part instead of the main file."),
            .value("--format", "json5|json", "With json, convert the text and drop its comments."), .stale,
        ],
        summary: "Prints the gateway configuration in force.",
        details: "The text goes to standard output and its revision number to standard error.",
        examples: [("gwnode config show > gateway.json5", "Save the configuration to edit it")])

    private let access: AdminClientOptions
    private let revision: ConfigurationRevision?
    private let consistency: AdminServices.Consistency
    private let part: String?
    private let asJSON: Bool

    init(_ arguments: ParsedArguments) throws(UsageError) {
        let format = arguments.value("--format") ?? "json5"
        guard ["json5", "json"].contains(format) else {
            throw UsageError("--format \(printable(format)) is unknown; use json5 or json")
        }
        (access, revision, part) = (try .init(arguments), try arguments.revision("--revision"), try arguments.part())
        (consistency, asJSON) = (arguments.consistency, format == "json")
    }

    func run() throws(CommandError) {
        let client = try access.makeClient()
        let response = try fetch(client, client.query(selecting: part), revision, consistency)
        let json = asJSON ? (try? JSON5Parser.parse(response.body))?.jsonText : nil
        if asJSON, json == nil {
            throw CommandError(.failure, "the node's response is not JSON5; omit --format to see it")
        }
        let text = json ?? String(decoding: response.body, as: UTF8.self)
        Terminal.write(Terminal.isInteractive ? Self.escapingControls(text) : text)
        if let tag = response.entityTag { Terminal.writeNotice("revision \(printable(tag.filter { $0 != "\"" }))") }
        if revision == nil, part == nil { printOmissions(client) }
    }

    /// Another team may have written the text, so it must not control the terminal.
    private static func escapingControls(_ text: String) -> String {
        text.map { $0 == "\n" || $0 == "\r\n" || $0 == "\t" ? String($0) : printable(String($0)) }.joined()
    }

    /// Tells the user about parts and self-registered backends, which do not appear in the text of the main file.
    private func printOmissions(_ client: ClusterAdminClient) {
        let count = (try? client.status(.stale))?.upstreams.flatMap(\.backends).count { $0.registration != nil } ?? 0
        if count > 0 {
            Terminal.writeNotice("not shown: \(counted(count, "registered backend")); see `gwnode backend list`")
        }
        if let parts = try? client.parts().parts, !parts.isEmpty {
            Terminal.writeNotice("not shown: \(counted(parts.count, "part")); see `gwnode config parts`")
        }
    }
}

struct ConfigApplyCommand: Command {
    static let syntax = CommandSyntax(
        name: "config apply", section: .configure, operands: "FILE...", operandCount: 1...1001,
        options: OptionSyntax.access + [
            .value("--part", "NAME", "Apply FILE as this part."),
            .flag("--prune", "Remove the parts that are not given."),
            .ifRevision, .message,
        ] + OptionSyntax.approval,
        summary: "Applies a gateway file or parts to the whole cluster.",
        details: """
            Several files become one revision. The one with listeners is the main file, and each other one is the part \
            that is called like the file. Parts that are not given stay. The nodes first try what is new. The command \
            prints the effects, and on a terminal it asks before a harmful change. Once it has grants, the main file \
            needs the name gateway.json5 or --part main.

            Use - as FILE to read standard input. If the file is invalid, all errors are printed and nothing changes. \
            An unchanged file creates no new revision. \(CommandSyntax.environmentDetails) The cluster stores and displays the \
            substituted values, so do not use variables for secrets.
            """,
        examples: [
            ("gwnode config apply gateway.json5 --if-revision 4", "Fail if someone else has applied a change since"),
            ("gwnode config apply - --message release-7", "Apply from a pipe, with a message for the history"),
            ("gwnode config apply gateway.json5 shop.json5 blog.json5", "Apply the main file and two parts"),
            ("gwnode config apply --part shop shop.json5", "Apply one part"),
        ])

    private let access: AdminClientOptions
    private let input: ConfigurationFileArguments
    private let options: ChangeOptions

    init(_ arguments: ParsedArguments) throws(UsageError) {
        (access, input) = (try .init(arguments), try .init(arguments.operands, arguments))
        options = try ChangeOptions(arguments)
    }

    func run() throws(CommandError) {
        let client = try access.makeClient()
        let files = try input.read(for: client)
        let request: AdminClientRequest
        if files.count == 1, !options.prunes {
            let query =
                client.query(selecting: input.part) + ["name=\(PercentEncoding.encode(files[0].displayName))"]
            request = .put(target("/v1/config", query + options.query), Array(files[0].source.utf8))
        } else {
            let others: [String] = try otherParts(than: files, client, .stale)
            if !others.isEmpty {
                let fate = options.prunes ? "parts to remove" : "other parts, which stay"
                Terminal.writeNotice("\(fate): \(printable(others.joined(separator: ", ")))")
            }
            request = .put(target("/v1/config/files", options.query), json: FilesDocument(files))
        }
        do {
            try options.submit(request, as: "Apply \(files.map(\.displayName).joined(separator: ", "))", client)
        } catch {
            guard error.rejection == .missingListeners, input.paths.count == 1 else { throw error }
            throw CommandError(error.code, lines: error.lines + ["if this file is a part, add --part NAME"])
        }
    }
}

struct ConfigHistoryCommand: Command {
    static let syntax = CommandSyntax(
        name: "config history", section: .configure, options: OptionSyntax.access + [.part, .format, .stale],
        summary: "Lists configuration revisions, newest first.",
        details:
            "The cluster keeps the last 20 revisions of each file, up to 12 MiB for the main file and for all parts.",
        examples: [("gwnode config show --revision 3", "Print a revision from the list")])

    private let options: CommonOptions
    private let part: String?

    init(_ arguments: ParsedArguments) throws(UsageError) {
        (options, part) = (try .init(arguments), try arguments.part())
    }

    func run() throws(CommandError) {
        let client = try options.access.makeClient()
        let request = AdminClientRequest.get(
            "/v1/config/history", client.query(selecting: part), options.consistency)
        let history = try client.send(expecting: HistoryDocument.self, request)
        options.format.write(history, or: ConfigurationHistoryFormatter.table(history).text)
    }
}

struct ConfigDiffCommand: Command {
    static let syntax = CommandSyntax(
        name: "config diff", section: .configure, operands: "[FILE...]", operandCount: 0...1001,
        options: OptionSyntax.access + [
            .value(
                "--from", "N",
                "Compare with revision N. Default: the one in force if FILE is given, else the previous one."),
            .value("--to", "N", "Show changes up to revision N. Default: the one in force. Not with FILE."),
            .flag("--prune", "Also show the parts that are not given, which `config apply --prune` removes."),
            .flag("--exit-code", "Exit with 1 if there are differences."), .part, .stale,
        ],
        summary: "Shows what a file would change, or what changed last.",
        details: "Prints a unified diff, or nothing if the texts are the same. Line endings are ignored.",
        examples: [
            ("gwnode config diff gateway.json5", "Preview the changes in a file"),
            ("gwnode config diff", "Show what the last revision changed"),
            ("gwnode config diff --from 3 --to 5", "Compare revisions 3 and 5"),
        ])

    private let access: AdminClientOptions
    private let from: ConfigurationRevision?
    private let to: ConfigurationRevision?
    private let input: ConfigurationFileArguments
    private let consistency: AdminServices.Consistency
    private let failsIfDifferent: Bool
    private let prunes: Bool

    init(_ arguments: ParsedArguments) throws(UsageError) {
        (from, to) = (try arguments.revision("--from"), try arguments.revision("--to"))
        if to != nil, !arguments.operands.isEmpty { throw UsageError("--to and FILE cannot be used together") }
        prunes = arguments.has("--prune")
        if prunes, arguments.operands.isEmpty { throw UsageError("--prune needs the files that would be applied") }
        for option in ["--part", "--from"] { try arguments.refuse(option, with: "--prune") }
        (access, input) = (try .init(arguments), try .init(arguments.operands, arguments))
        (consistency, failsIfDifferent) = (arguments.consistency, arguments.has("--exit-code"))
    }

    func run() throws(CommandError) {
        let client = try access.makeClient()
        let isSame = try input.paths.isEmpty ? compareRevisions(client) : compareFiles(client)
        if failsIfDifferent, !isSame { throw CommandError(.failure) }
    }

    /// Prints the diff between two revisions. Returns true if they are identical.
    private func compareRevisions(_ client: ClusterAdminClient) throws(CommandError) -> Bool {
        let range = [from.map { "from=\($0)" }, to.map { "to=\($0)" }].compactMap(\.self)
        let response = try client.send(
            .get("/v1/config/diff", client.query(selecting: input.part) + range, consistency))
        Terminal.write(DiffFormatter.text(String(decoding: response.body, as: UTF8.self)))
        return response.body.isEmpty
    }

    /// Prints the diffs between a revision and local files. Returns true if they are identical.
    private func compareFiles(_ client: ClusterAdminClient) throws(CommandError) -> Bool {
        let files: [ConfigurationFile] = try input.read(for: client)
        var isSame = true
        for (file, path) in zip(files, input.paths) {
            let (old, label): (String, String) = try storedText(of: file.name, client)
            let difference = LineDiff(from: old, to: file.source)
            Terminal.write(
                DiffFormatter.text(difference.unified(from: label, to: CommandLineFileIO.displayName(of: path))))
            isSame = isSame && difference.isEmpty
        }
        let removed: [String] = prunes ? try otherParts(than: files, client, consistency) : []
        for name in removed {
            let (old, label): (String, String) = try storedText(of: name, client)
            Terminal.write(DiffFormatter.text(LineDiff(from: old, to: "").unified(from: label, to: "no part \(name)")))
        }
        return isSame && removed.isEmpty
    }

    /// Returns the text of the main file or of a part, and its label in a diff.
    private func storedText(of name: String, _ client: ClusterAdminClient) throws(CommandError) -> (String, String) {
        let query = name == PartName.main ? [] : ["part=\(PercentEncoding.encode(name))"]
        let exists = query.isEmpty ? true : try !client.parts(query, consistency).parts.isEmpty
        guard exists || from != nil else { return ("", "no part \(name)") }
        let response = try fetch(client, query, from, consistency)
        let revision = response.entityTag.map { $0.filter { $0 != "\"" } } ?? "in force"
        let label: String = "\(query.isEmpty ? "" : "part \(name), ")revision \(revision)"
        return (String(decoding: response.body, as: UTF8.self), label)
    }
}

struct ConfigRollbackCommand: Command {
    static let syntax = CommandSyntax(
        name: "config rollback", section: .configure, operands: "[REVISION]", operandCount: 0...1,
        options: OptionSyntax.access + [.part, .ifRevision] + OptionSyntax.approval,
        summary: "Restores an earlier revision on the whole cluster.",
        details: """
            Without REVISION, it undoes the last change; run it again to undo the one before. The restored text becomes \
            a new revision, so a rollback can be undone too. It fails if someone applies another configuration at the \
            same time. Without --part, it restores the main file and all parts. Backends that return get their \
            modes and selections back, but a later failover or drain stays in force.
            """,
        examples: [
            ("gwnode config rollback", "Undo the last change"),
            ("gwnode config rollback 3", "Return to revision 3"),
        ])

    private let access: AdminClientOptions
    private let revision: ConfigurationRevision?
    private let ifRevision: ConfigurationRevision?
    private let approval: ChangeApproval
    private let part: String?

    init(_ arguments: ParsedArguments) throws(UsageError) {
        revision = arguments.operands.first.flatMap(ConfigurationRevision.init(parsing:))
        if revision == nil, let text = arguments.operands.first {
            throw UsageError("REVISION", text, isNot: ConfigurationRevision.expectation)
        }
        approval = ChangeApproval(arguments)
        (access, ifRevision, part) = (try .init(arguments), try arguments.revision(), try arguments.part())
    }

    func run() throws(CommandError) {
        let client = try access.makeClient()
        let path = target("/v1/config/rollback", client.query(selecting: part))
        let request = AdminClientRequest.post(path, json: RollbackDocument(revision: revision?.number))
        guard let response = try approval.send(request.conditional(on: ifRevision), as: "Roll back", client) else {
            return
        }
        let restored = try response.decoded(as: RestoredDocument.self)
        Terminal.write(
            restored.unchanged == true
                ? "no change: revision \(restored.revision) already has the text of revision \(restored.restored)\n"
                : "revision \(restored.revision) is in force, with the text of revision \(restored.restored)\n")
    }
}

struct ConfigPartsCommand: Command {
    static let syntax = CommandSyntax(
        name: "config parts", section: .configure,
        options: OptionSyntax.access + [.format, .stale], summary: "Lists the parts, each with its last change.",
        examples: [("gwnode config parts", "See who changed each part last")])

    private let options: CommonOptions

    init(_ arguments: ParsedArguments) throws(UsageError) { options = try CommonOptions(arguments) }

    func run() throws(CommandError) {
        let parts = try options.access.makeClient().parts([], options.consistency)
        options.format.write(parts, or: ConfigurationHistoryFormatter.table(parts).text)
    }
}

struct ConfigRemoveCommand: Command {
    static let syntax = CommandSyntax(
        name: "config remove", section: .configure, operands: "[PART]", operandCount: 0...1,
        options: OptionSyntax.access + [
            .value("--part", "NAME", "The part, in place of PART."), .ifRevision, .message,
        ] + OptionSyntax.approval,
        summary: "Removes a part with its routes and upstreams.",
        details: "The part keeps its history, so `gwnode config rollback --part` restores it.",
        examples: [("gwnode config remove shop", "Remove the part shop")])

    private let access: AdminClientOptions
    private let part: String
    private let options: ChangeOptions

    init(_ arguments: ParsedArguments) throws(UsageError) {
        let names = arguments.operands + arguments.list("--part")
        guard names.count == 1 else {
            throw UsageError("config remove needs the name of one part; see `gwnode config parts`")
        }
        (access, part, options) = (try .init(arguments), names[0], try .init(arguments))
    }

    func run() throws(CommandError) {
        let client = try access.makeClient()
        try options.submit(
            .delete(target("/v1/config", client.query(selecting: part) + options.query)),
            as: "Remove the part \(part)", client)
    }
}

/// The options of the commands that upload or remove files.
struct ChangeOptions {
    var ifRevision: ConfigurationRevision?
    let message: String?
    let prunes: Bool
    let approval: ChangeApproval

    init(_ arguments: ParsedArguments) throws(UsageError) {
        try arguments.refuse("--part", with: "--prune")
        (ifRevision, message) = (try arguments.revision(), arguments.value("--message"))
        (prunes, approval) = (arguments.has("--prune"), ChangeApproval(arguments))
        guard let message else { return }
        guard message.utf8.count <= 160,
            message.unicodeScalars.allSatisfy({ $0.properties.generalCategory != .control })
        else { throw UsageError("--message must be one line of at most 160 bytes") }
    }

    var query: [String] {
        [message.map { "message=\(PercentEncoding.encode($0))" }, prunes ? "prune=true" : nil].compactMap(\.self)
    }

    func submit(_ request: AdminClientRequest, as action: String, _ client: ClusterAdminClient) throws(CommandError) {
        guard let (revision, isUnchanged) = try approval.edit(request.conditional(on: ifRevision), as: action, client)
        else { return }
        Terminal.write(
            isUnchanged
                ? "no change: revision \(revision) already has this text\n" : "revision \(revision) is in force\n")
    }
}

extension OptionSyntax {
    static let message = OptionSyntax.value(
        "--message", "TEXT", "Reason for the change, shown in the history.")
}

private func fetch(
    _ client: ClusterAdminClient, _ query: [String], _ revision: ConfigurationRevision?,
    _ consistency: AdminServices.Consistency
) throws(CommandError) -> AdminClientResponse {
    try client.send(.get("/v1/config", query + (revision.map { ["revision=\($0)"] } ?? []), consistency))
}

/// Returns the names of the parts in force that are not among `files`.
private func otherParts(
    than files: [ConfigurationFile], _ client: ClusterAdminClient, _ consistency: AdminServices.Consistency
) throws(CommandError) -> [String] {
    Set(try client.parts([], consistency).parts.map(\.name)).subtracting(files.map(\.name)).sorted()
}

private func target(_ path: String, _ query: [String]) -> String {
    query.isEmpty ? path : "\(path)?\(query.joined(separator: "&"))"
}
