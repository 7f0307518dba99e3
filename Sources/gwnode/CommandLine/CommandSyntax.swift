/// The declaration of a command-line option, used for parsing and for help texts.
package struct OptionSyntax: Sendable {
    /// The option's name, including its leading dashes.
    package var name: String
    /// The placeholder for the option's value in the help, such as `FILE`. Nil for a flag that takes no value.
    package var value: String?
    package var summary: String
    /// Whether the option may be given several times. Its values are then joined with commas.
    package var isRepeatable = false

    static func flag(_ name: String, _ summary: String) -> OptionSyntax {
        OptionSyntax(name: name, value: nil, summary: summary)
    }

    static func value(_ name: String, _ value: String, _ summary: String) -> OptionSyntax {
        OptionSyntax(name: name, value: value, summary: summary)
    }

    static func list(_ name: String, _ value: String, _ summary: String) -> OptionSyntax {
        OptionSyntax(name: name, value: value, summary: summary, isRepeatable: true)
    }
}

/// The name, operands, options and help text of a command.
package struct CommandSyntax: Sendable {
    /// The command as the user types it: one word, or the word of its group and another.
    package var name: String
    var section: CommandHelpSection
    /// The operands as the help shows them, such as `FILE...`.
    package var operands = ""
    package var operandCount: ClosedRange<Int> = 0...0
    package var options: [OptionSyntax] = []
    /// A one-line description of the command.
    package var summary: String
    /// The long help text. An empty line separates paragraphs.
    package var details = ""
    /// Example command lines, each with a description.
    package var examples: [(line: String, meaning: String)] = []

    package var words: [String] { name.split(separator: " ").map(String.init) }
    var usage: String { operands.isEmpty ? name : "\(name) \(operands)" }
    var paragraphs: [String] { details.split(separator: "\n\n").map(String.init) }
}

/// The headings under which `gwnode help` lists the commands.
enum CommandHelpSection: String, CaseIterable, Sendable {
    case run = "Run a gateway"
    case observe = "Observe"
    case configure = "Change the configuration"
    case backends = "Manage backends"
    case consumers = "Manage consumers"
    case tokens = "Manage access to the admin API"
    case nodes = "Manage nodes"
    case joinTokens = "Admit machines"
    case recover = "Back up and recover"
    case secure = "Secrets and certificates"
    case keys = "Key-value store"
    case other = "Other"
}
