import Configuration
import Posix

/// An invalid command line, with a one-line message that says how to correct it.
package struct UsageError: Error, Equatable, Sendable, CustomStringConvertible {
    package let description: String

    package init(_ description: String) { self.description = description }

    init(_ name: String, _ text: String, isNot expected: String) {
        description = "\(name) \(printable(text)) is not \(expected)"
    }
}

/// A command line split into command, operands and options according to the command's syntax.
package struct ParsedArguments: Sendable {
    let command: any Command.Type
    private(set) var operands: [String] = []
    private(set) var wantsHelp = false
    private var values: [String: [String]] = [:]

    /// Parses `arguments`, which does not include the program name. Option values are written as `--name value` or
    /// `--name=value`. Everything after `--` is an operand.
    init(_ arguments: [String]) throws(UsageError) {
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

    func value(_ option: String) -> String? { values[option]?.joined(separator: ",") }

    func list(_ option: String) -> [String] { values[option] ?? [] }

    func has(_ option: String) -> Bool { values[option] != nil }

    /// Returns the comma-separated values of an option, from all its occurrences.
    func items(_ option: String) -> [String]? {
        value(option)?.split(separator: ",", omittingEmptySubsequences: false).map(String.init)
    }

    /// Parses an option's value. `expected` completes the error message "... is not".
    func value<Value>(_ option: String, as expected: String, _ parse: (String) -> Value?) throws(UsageError) -> Value? {
        guard let text = value(option) else { return nil }
        guard let parsed = parse(text) else { throw UsageError(option, text, isNot: expected) }
        return parsed
    }

    func value(_ option: String, as expected: String, where isValid: (String) -> Bool) throws(UsageError) -> String? {
        try value(option, as: expected, { isValid($0) ? $0 : nil })
    }

    func number(_ option: String, in range: ClosedRange<Int>) throws(UsageError) -> Int? {
        try value(option).map { text throws(UsageError) in try Self.number(text, named: option, in: range) }
    }

    static func number(_ text: String, named name: String, in range: ClosedRange<Int>) throws(UsageError) -> Int {
        if let number = Int(text), range.contains(number) { return number }
        throw UsageError(name, text, isNot: "a number from \(range.lowerBound) to \(range.upperBound)")
    }

    func choice<Value: CaseIterable & RawRepresentable<String>>(
        _ option: String, hint: String? = nil
    ) throws(UsageError) -> Value? {
        guard let text = value(option) else { return nil }
        if let choice = Value(rawValue: text) { return choice }
        throw UsageError("\(option) \(printable(text)) is unknown; use \(hint ?? Value.choices)")
    }

    /// Throws unless `text` is short and needs no escaping in a header field or on a terminal.
    static func requireWord(_ text: String, named name: String, hint: String = "") throws(UsageError) {
        if text.utf8.count <= 64, text.utf8.allSatisfy({ 0x21...0x7e ~= $0 }) { return }
        throw UsageError("\(name) can have at most 64 visible ASCII characters\(hint)")
    }

    func refuse(_ option: String, with other: String) throws(UsageError) {
        if has(option), has(other) { throw UsageError("\(option) and \(other) cannot be used together") }
    }

    private static func parseCommand(_ remaining: inout ArraySlice<String>) throws(UsageError) -> any Command.Type {
        guard let first = remaining.popFirst() else { return HelpCommand.self }
        switch first {
        case "--help", "-h": return HelpCommand.self
        case "--version", "-V": return VersionCommand.self
        case _: break
        }
        if let command = CommandList.command(named: first) { return command }
        let group = CommandList.group(first)
        if group.isEmpty {
            if let hint = CommandSuggestions.hint(for: first) {
                throw UsageError("unknown command \(quoted(first)); \(hint)")
            }
            let known = CommandList.syntaxes.map { $0.words[0] }
            throw UsageError("unknown command \(quoted(first)); \(suggestion(first, known, "gwnode help"))")
        }
        let subcommands = group.map { $0.words[1] }
        guard let second = remaining.popFirst(), second != "--help", second != "-h" else {
            throw UsageError("\(first) needs a subcommand: \(subcommands.joined(separator: ", "))")
        }
        if let command = CommandList.command(named: "\(first) \(second)") { return command }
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
            let help = "gwnode help \(syntax.name)"
            throw UsageError(
                "unknown option \(quoted(parts[0])) for \(syntax.name); \(suggestion(parts[0], known, help))")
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
        let usage = "gwnode \(syntax.usage)"
        if operands.count < syntax.operandCount.lowerBound {
            throw UsageError("\(syntax.name) needs more arguments; usage: \(usage)")
        }
        if operands.count > syntax.operandCount.upperBound {
            let extra = operands[syntax.operandCount.upperBound]
            throw UsageError("unexpected argument \(quoted(extra)); usage: \(usage)")
        }
    }
}

extension CaseIterable where Self: RawRepresentable<String> {
    static var choices: String { allCases.map(\.rawValue).joined(separator: ", ") }
}

/// Returns "did you mean ...?" if a candidate is spelled similarly to `word`, and otherwise a pointer to the help.
private func suggestion(_ word: String, _ candidates: [String], _ help: String) -> String {
    if let closest = SpellingCorrector.closest(to: word, among: candidates) { return "did you mean \(closest)?" }
    return "see `\(help)`"
}

private func quoted(_ text: String) -> String { "\"\(printable(text))\"" }
