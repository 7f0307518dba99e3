/// Formats the output of `gwnode help`.
package enum HelpText {
    private static let width = 80
    private static let indent = "  "

    package static var overview: String {
        let topics = CommandHelpSection.allCases.map { topic in
            let nameWidth = topic.commands.map(\.rawValue.count).max() ?? 0
            let commands = topic.commands.map { (left: $0.rawValue, right: $0.syntax.summary) }
            return "\(topic.rawValue):\n" + columns(commands, leftWidth: nameWidth)
        }
        return """
            gwnode is an HTTP gateway and load balancer with built-in failover.

            Usage: gwnode COMMAND [OPTION]...

            \(topics.joined(separator: "\n\n"))

            Run `gwnode help COMMAND` for options and examples.

            """
    }

    /// Returns the help for a command group, such as `config`, which lists the group's subcommands.
    package static func group(_ word: String) -> String {
        let commands = CommandName.allCases.filter { $0.words.count == 2 && $0.words[0] == word }
        return """
            Usage: gwnode \(word) COMMAND [OPTION]...

            \(columns(commands.map { (usage($0), $0.syntax.summary) }))

            Run `gwnode help \(word) COMMAND` for options and examples.

            """
    }

    package static func details(of command: CommandName) -> String {
        let syntax = command.syntax
        var parts = [
            syntax.summary, "Usage: gwnode \(usage(command))" + (syntax.options.isEmpty ? "" : " [OPTION]..."),
        ]
        parts += syntax.paragraphs.map { wrappedLines(of: $0, width: width).joined(separator: "\n") }
        let access = CommandName.accessOptions.map(\.summary)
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

    private static func usage(_ command: CommandName) -> String {
        [command.rawValue, command.syntax.operands].filter { !$0.isEmpty }.joined(separator: " ")
    }

    private static func usage(_ option: OptionSyntax) -> String {
        [option.name, option.value].compactMap(\.self).joined(separator: " ")
    }

    /// Lays out rows in two columns and word-wraps the right column.
    private static func columns(_ rows: [(left: String, right: String)], leftWidth: Int? = nil) -> String {
        let leftWidth = leftWidth ?? rows.map(\.left.count).max() ?? 0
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
