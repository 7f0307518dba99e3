import Gateway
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
        var rest = arguments[...]
        command = try Self.takeCommand(&rest)
        let syntax = command.syntax
        var takesOptions = true
        while let argument = rest.popFirst() {
            if takesOptions, argument == "--" {
                takesOptions = false
            } else if takesOptions, argument == "--help" || argument == "-h" {
                wantsHelp = true
            } else if takesOptions, argument.hasPrefix("-"), argument != "-" {
                try takeOption(argument, &rest, syntax)
            } else {
                operands.append(argument)
            }
        }
        if !wantsHelp { try checkOperands(syntax) }
    }

    package func value(_ option: String) -> String? { values[option]?.joined(separator: ",") }

    package func list(_ option: String) -> [String] { values[option] ?? [] }

    package func has(_ option: String) -> Bool { values[option] != nil }

    private static func takeCommand(_ rest: inout ArraySlice<String>) throws(UsageError) -> CommandName {
        guard let first = rest.popFirst() else { return .help }
        switch first {
        case "--help", "-h": return .help
        case "--version", "-V": return .version
        case _: break
        }
        if let command = CommandName(rawValue: first) { return command }
        let family = CommandName.allCases.filter { $0.words.count == 2 && $0.words[0] == first }
        if family.isEmpty {
            if let answer = CommandSuggestions.answer(to: first) {
                throw UsageError("unknown command \(quoted(first)); \(answer)")
            }
            let known = CommandName.allCases.map { $0.words[0] }
            throw UsageError("unknown command \(quoted(first)); \(advice(first, known, "gwnode help"))")
        }
        let verbs = family.map { $0.words[1] }
        guard let second = rest.popFirst(), second != "--help", second != "-h" else {
            throw UsageError("\(first) needs a subcommand: \(verbs.joined(separator: ", "))")
        }
        if let command = CommandName(rawValue: "\(first) \(second)") { return command }
        let near = SpellingCorrector.closest(to: second, among: verbs).map { "did you mean \(first) \($0)?" }
        throw UsageError("unknown command \(quoted("\(first) \(second)")); \(near ?? "see `gwnode help`")")
    }

    private mutating func takeOption(
        _ argument: String, _ rest: inout ArraySlice<String>, _ syntax: CommandSyntax
    ) throws(UsageError) {
        var parts = argument.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false).map(String.init)
        if let familiar = CommandSuggestions.option(parts[0], parts.count == 2 ? parts[1] : nil, for: syntax) {
            parts = [familiar.name] + [familiar.value].compactMap(\.self)
        }
        guard let option = syntax.options.first(where: { $0.name == parts[0] }) else {
            let known = syntax.options.map(\.name) + ["--help"]
            let help = "gwnode help \(command.rawValue)"
            throw UsageError(
                "unknown option \(quoted(parts[0])) for \(command.rawValue); \(advice(parts[0], known, help))")
        }
        guard option.repeats || values[option.name] == nil else { throw UsageError("\(option.name) is given twice") }
        guard let placeholder = option.value else {
            if parts.count == 2 { throw UsageError("\(option.name) takes no value") }
            values[option.name] = [""]
            return
        }
        guard let value = parts.count == 2 ? parts[1] : rest.popFirst(), !value.isEmpty else {
            throw UsageError("\(option.name) needs a value: \(option.name) \(placeholder)")
        }
        values[option.name, default: []].append(value)
    }

    private func checkOperands(_ syntax: CommandSyntax) throws(UsageError) {
        let form = ["gwnode", command.rawValue, syntax.operands].filter { !$0.isEmpty }.joined(separator: " ")
        if operands.count < syntax.operandCount.lowerBound {
            throw UsageError("\(command.rawValue) needs more arguments; usage: \(form)")
        }
        if operands.count > syntax.operandCount.upperBound {
            let extra = operands[syntax.operandCount.upperBound]
            throw UsageError("unexpected argument \(quoted(extra)); usage: \(form)")
        }
    }
}

/// Returns "did you mean ...?" if a candidate is spelled similarly to `word`, and otherwise a pointer to the help.
private func advice(_ word: String, _ candidates: [String], _ help: String) -> String {
    if let near = SpellingCorrector.closest(to: word, among: candidates) { return "did you mean \(near)?" }
    return "see `\(help)`"
}

private func quoted(_ text: String) -> String { "\"\(printable(text))\"" }
