import Admin
import Configuration
import Glibc
import HTTP
import Model
import Node
import Posix

struct ConfigEditCommand: Command {
    static let syntax = CommandSyntax(
        name: "config edit", section: .configure,
        options: OptionSyntax.access + [.value("--part", "NAME", "Edit this part instead of the main file."), .message]
            + OptionSyntax.approval,
        summary: "Opens the configuration in an editor, and applies it.",
        details: """
            The editor is VISUAL, EDITOR or vi. When it exits, the file is applied as by `gwnode config apply`, unless \
            someone else has changed it meanwhile. An edit that is not applied is kept, and the command says where.
            """,
        examples: [("gwnode config edit", "Edit the main file"), ("gwnode config edit --part shop", "Edit one part")])

    private let access: AdminClientOptions
    private let part: String?
    private let options: ChangeOptions

    init(_ arguments: ParsedArguments) throws(UsageError) {
        (access, part, options) = (try .init(arguments), try arguments.part(), try .init(arguments))
    }

    func run() throws(CommandError) {
        let client = try access.makeClient()
        let (original, revision) = try current(client)
        let directory = try CommandError.wrap { () throws(SystemError) in try TemporaryDirectory.make("gwnode-edit") }
        let path = "\(directory)/\(part ?? "gateway").json5"
        try CommandLineFileIO.write(original, to: path)
        let operands = (part.map { "--part \($0) " } ?? "") + shellQuoted(path)
        let advice =
            "your edit is kept in \(path); compare it with `gwnode config diff \(operands)` before you apply it"
        var isEdited: Bool = false
        while true {
            do throws(CommandError) {
                try runEditor(on: path)
                isEdited = try CommandLineFileIO.read(path) != original
                try apply(path, to: revision, client)
                break
            } catch {
                for line in error.lines + [advice] { Terminal.writeNotice(printable(line)) }
                let isStillCurrent = (try? current(client))?.revision == revision
                guard isStillCurrent, Terminal.canAsk, Terminal.ask("Edit it again") else {
                    throw CommandError(error.code)
                }
            }
        }
        if !isEdited {
            // The editor may only have opened a window, as `code` does without `--wait`.
            Terminal.writeNotice("if the editor is still open, save and run `gwnode config apply \(operands)`")
        } else if options.approval.isDryRun {
            Terminal.writeNotice(advice)
        } else {
            TemporaryDirectory.remove(directory)
        }
    }

    private func current(_ client: ClusterAdminClient) throws(CommandError) -> (
        text: [UInt8], revision: ConfigurationRevision
    ) {
        let response = try client.send(.get("/v1/config", client.query(selecting: part)))
        guard let tag = response.entityTag, let revision = ConfigurationRevision(parsing: tag.dropFirst().dropLast())
        else {
            throw CommandError(.failure, "the node's response has no revision; see `gwnode status`")
        }
        return (response.body, revision)
    }

    /// The shell splits a setting such as `code --wait`, and `system` leaves the terminal and Ctrl-C to the editor.
    private func runEditor(on path: String) throws(CommandError) {
        let editor = ["VISUAL", "EDITOR"].compactMap(environmentVariable).first { !$0.isEmpty } ?? "vi"
        // Without the trap, the shell would exit for a Ctrl-C that the editor has handled.
        guard system("trap : INT; \(editor) \(shellQuoted(path))") == 0 else {
            throw CommandError(.failure, "the editor \(editor) has failed; nothing was changed")
        }
    }

    private func apply(_ path: String, to revision: ConfigurationRevision, _ client: ClusterAdminClient)
        throws(CommandError)
    {
        let file = try ConfigurationFileArguments(path: path, part: part ?? PartName.main).read(for: client)[0]
        let query = client.query(selecting: part) + ["name=\(PercentEncoding.encode(path))"] + options.query
        var options = options
        options.ifRevision = revision
        try options.submit(.put("/v1/config", Array(file.source.utf8)).adding(query), as: "Apply \(path)", client)
    }
}
