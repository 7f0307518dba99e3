import Configuration
import Posix

/// An invalid command line, with a one-line message that says how to correct it.
package struct UsageError: Error, Equatable, Sendable, CustomStringConvertible {
    package let description: String

    package init(_ description: String) { self.description = description }
}

/// A command line split into command, operands and options according to the command's syntax.
package struct ParsedArguments: Sendable {
    package private(set) var command: CommandName
    package private(set) var operands: [String] = []
    package private(set) var wantsHelp = false
    private var values: [String: [String]] = [:]

    /// Parses `arguments`, which does not include the program name. Option values are written as `--name value` or
    /// `--name=value`. Everything after `--` is an operand.
    package init(_ arguments: [String]) throws(UsageError) {
        var remaining = arguments[...]
        command = try Self.parseCommand(&remaining)
        let syntax = command.syntax
        var acceptsOptions = true
        while let argument = remaining.popFirst() {
            if acceptsOptions, argument == "--" {
                acceptsOptions = false
            } else if acceptsOptions, argument == "--help" || argument == "-h" {
                wantsHelp = true
            } else if acceptsOptions, argument.hasPrefix("-"), argument != "-" {
                try parseOption(argument, &remaining, syntax)
            } else {
                operands.append(argument)
            }
        }
        if !wantsHelp { try checkOperands(syntax) }
    }

    package func value(_ option: String) -> String? { values[option]?.joined(separator: ",") }

    package func list(_ option: String) -> [String] { values[option] ?? [] }

    package func has(_ option: String) -> Bool { values[option] != nil }

    private static func parseCommand(_ remaining: inout ArraySlice<String>) throws(UsageError) -> CommandName {
        guard let first = remaining.popFirst() else { return .help }
        switch first {
        case "--help", "-h": return .help
        case "--version", "-V": return .version
        case _: break
        }
        if let command = CommandName(rawValue: first) { return command }
        let group = CommandName.allCases.filter { $0.words.count == 2 && $0.words[0] == first }
        if group.isEmpty {
            if let hint = CommandSuggestions.hint(for: first) {
                throw UsageError("unknown command \(quoted(first)); \(hint)")
            }
            let known = CommandName.allCases.map { $0.words[0] }
            throw UsageError("unknown command \(quoted(first)); \(suggestion(first, known, "gwnode help"))")
        }
        let subcommands = group.map { $0.words[1] }
        guard let second = remaining.popFirst(), second != "--help", second != "-h" else {
            throw UsageError("\(first) needs a subcommand: \(subcommands.joined(separator: ", "))")
        }
        if let command = CommandName(rawValue: "\(first) \(second)") { return command }
        let closest = SpellingCorrector.closest(to: second, among: subcommands).map { "did you mean \(first) \($0)?" }
        throw UsageError("unknown command \(quoted("\(first) \(second)")); \(closest ?? "see `gwnode help`")")
    }

    private mutating func parseOption(
        _ argument: String, _ remaining: inout ArraySlice<String>, _ syntax: CommandSyntax
    ) throws(UsageError) {
        var parts = argument.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false).map(String.init)
        if let alias = CommandSuggestions.resolveAlias(parts[0], parts.count == 2 ? parts[1] : nil, for: syntax) {
            parts = [alias.name] + [alias.value].compactMap(\.self)
        }
        guard let option = syntax.options.first(where: { $0.name == parts[0] }) else {
            let known = syntax.options.map(\.name) + ["--help"]
            let help = "gwnode help \(command.rawValue)"
            throw UsageError(
                "unknown option \(quoted(parts[0])) for \(command.rawValue); \(suggestion(parts[0], known, help))")
        }
        guard option.isRepeatable || values[option.name] == nil else {
            throw UsageError("\(option.name) is given twice")
        }
        guard let placeholder = option.value else {
            if parts.count == 2 { throw UsageError("\(option.name) takes no value") }
            values[option.name] = [""]
            return
        }
        guard let value = parts.count == 2 ? parts[1] : remaining.popFirst(), !value.isEmpty else {
            throw UsageError("\(option.name) needs a value: \(option.name) \(placeholder)")
        }
        values[option.name, default: []].append(value)
    }

    private func checkOperands(_ syntax: CommandSyntax) throws(UsageError) {
        let usage = ["gwnode", command.rawValue, syntax.operands].filter { !$0.isEmpty }.joined(separator: " ")
        if operands.count < syntax.operandCount.lowerBound {
            throw UsageError("\(command.rawValue) needs more arguments; usage: \(usage)")
        }
        if operands.count > syntax.operandCount.upperBound {
            let extra = operands[syntax.operandCount.upperBound]
            throw UsageError("unexpected argument \(quoted(extra)); usage: \(usage)")
        }
    }
}

/// Returns "did you mean ...?" if a candidate is spelled similarly to `word`, and otherwise a pointer to the help.
private func suggestion(_ word: String, _ candidates: [String], _ help: String) -> String {
    if let closest = SpellingCorrector.closest(to: word, among: candidates) { return "did you mean \(closest)?" }
    return "see `\(help)`"
}

private func quoted(_ text: String) -> String { "\"\(printable(text))\"" }
