/// Formats the output of `gwnode help`.
package enum HelpText {
    private static let width = 80
    private static let indent = "  "
    private static let introduction: String = """
        gwnode is an HTTP gateway and load balancer with built-in failover.

        Usage: gwnode COMMAND [OPTION]...
        """

    /// The help text of `gwnode` without arguments.
    package static var commonCommands: String {
        let rows = CommandList.common.map { command in (command.syntax.name, command.syntax.summary) }
        return """
            \(introduction)

            Common commands:
            \(columns(rows))

            Run `gwnode help` for all commands, and `gwnode help COMMAND` for examples.

            """
    }

    package static var overview: String {
        let topics = CommandHelpSection.allCases.map { topic in
            let commands = CommandList.syntaxes.filter { $0.section == topic }
            return "\(topic.rawValue):\n" + columns(commands.map { ($0.name, $0.summary) })
        }
        return """
            \(introduction)

            \(topics.joined(separator: "\n\n"))

            Run `gwnode help COMMAND` for options and examples.

            """
    }

    /// Returns the help for a command group, such as `config`, which lists the group's subcommands.
    package static func group(_ word: String) -> String {
        """
        Usage: gwnode \(word) COMMAND [OPTION]...

        \(columns(CommandList.group(word).map { ($0.usage, $0.summary) }))

        Run `gwnode help \(word) COMMAND` for options and examples.

        """
    }

    package static func details(of syntax: CommandSyntax) -> String {
        var parts = [syntax.summary, "Usage: gwnode \(syntax.usage)" + (syntax.options.isEmpty ? "" : " [OPTION]...")]
        parts += syntax.paragraphs.map { wrappedLines(of: $0, width: width).joined(separator: "\n") }
        let access = OptionSyntax.access.map(\.summary)
        for (title, isAccess) in [("Options", false), ("Connection options", true)] {
            let options = syntax.options.filter { access.contains($0.summary) == isAccess }
            if !options.isEmpty { parts.append("\(title):\n" + columns(options.map { (usage($0), $0.summary) })) }
        }
        if !syntax.examples.isEmpty {
            let examples = syntax.examples.map { "\(indent)# \($0.meaning)\n\(indent)\($0.line)" }
            parts.append("Examples:\n" + examples.joined(separator: "\n\n"))
        }
        return parts.joined(separator: "\n\n") + "\n"
    }

    private static func usage(_ option: OptionSyntax) -> String {
        [option.name, option.value].compactMap(\.self).joined(separator: " ")
    }

    /// Lays out rows in two columns and word-wraps the right column.
    private static func columns(_ rows: [(left: String, right: String)]) -> String {
        let leftWidth = rows.map(\.left.count).max() ?? 0
        let start = indent.count + leftWidth + 2
        return rows.map { left, right in
            let padding = String(repeating: " ", count: leftWidth - left.count + 2)
            return indent + left + padding
                + wrappedLines(of: right, width: width - start).joined(
                    separator: "\n" + String(repeating: " ", count: start))
        }.joined(separator: "\n")
    }

    /// Word-wraps text to `width` columns. A word longer than that gets a line of its own.
    static func wrappedLines(of text: String, width: Int) -> [String] {
        var lines: [String] = []
        var line = ""
        for word in text.split(whereSeparator: \.isWhitespace) {
            if !line.isEmpty, line.count + 1 + word.count > width {
                lines.append(line)
                line = ""
            }
            line += (line.isEmpty ? "" : " ") + word
        }
        return lines + [line]
    }
}
