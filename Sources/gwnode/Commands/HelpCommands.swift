import Configuration
import Node
import Posix

struct ReferenceCommand: Command {
    static let syntax = CommandSyntax(
        name: "reference", section: .other,
        options: [.value("--schema", "node|gateway", "Print a JSON Schema for editors instead.")],
        summary: "Prints the configuration reference in Markdown.",
        examples: [("gwnode reference --schema gateway > gateway.schema.json", "Get autocompletion in your editor")])

    private let schema: NodeOrGatewayFileKind?

    init(_ arguments: ParsedArguments) throws(UsageError) {
        schema = try arguments.choice("--schema", hint: "node or gateway")
    }

    func run() { Terminal.write(schema?.schema ?? ConfigurationReference.markdown) }
}

struct CompletionsCommand: Command {
    static let syntax = CommandSyntax(
        name: "completions", section: .other, operands: "SHELL", operandCount: 1...1,
        summary: "Prints a completion script for bash, zsh or fish.",
        details: "For the current bash session: `source <(gwnode completions bash)`.",
        examples: [("gwnode completions fish > ~/.config/fish/completions/gwnode.fish", "Install it for fish")])

    private let shell: ShellCompletion

    init(_ arguments: ParsedArguments) throws(UsageError) {
        guard let shell = ShellCompletion(rawValue: arguments.operands[0]) else {
            throw UsageError("no completions for \(printable(arguments.operands[0])); use \(ShellCompletion.choices)")
        }
        self.shell = shell
    }

    func run() { Terminal.write(shell.script) }
}

struct ManualCommand: Command {
    static let syntax = CommandSyntax(
        name: "manual", section: .other, summary: "Prints the manual page.",
        details: "To read it: `gwnode manual | man -l -`.")

    init(_: ParsedArguments) {}

    func run() { Terminal.write(ManualPage.text) }
}

struct VersionCommand: Command {
    static let syntax = CommandSyntax(name: "version", section: .other, summary: "Prints the version.")

    init(_: ParsedArguments) {}

    func run() { Terminal.write("gwnode \(gwnodeVersion)\n") }
}

struct HelpCommand: Command {
    static let syntax = CommandSyntax(
        name: "help", section: .other, operands: "[COMMAND]", operandCount: 0...2,
        summary: "Shows help for gwnode or a command.")

    private let text: String

    init(text: String) { self.text = text }

    init(_ arguments: ParsedArguments) throws(UsageError) {
        text =
            switch arguments.operands {
            case []: HelpText.overview
            case let words where words.count == 1 && !CommandList.group(words[0]).isEmpty: HelpText.group(words[0])
            case let words: HelpText.details(of: try ParsedArguments(words + ["--help"]).command.syntax)
            }
    }

    func run() { Terminal.write(text) }
}
