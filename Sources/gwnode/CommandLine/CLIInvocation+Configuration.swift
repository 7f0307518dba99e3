import Admin
import Configuration
import Model
import Node
import Posix

extension CLIInvocation {
    static func reference(_ parsed: ParsedArguments) throws(UsageError) -> CLIInvocation {
        guard let value = parsed.value("--schema") else { return .reference }
        guard let kind = NodeOrGatewayFileKind(rawValue: value) else {
            throw UsageError("--schema \(printable(value)) is unknown; use node or gateway")
        }
        return .schema(of: kind)
    }

    static func revision(_ option: String, _ parsed: ParsedArguments) throws(UsageError) -> ConfigurationRevision? {
        guard let text = parsed.value(option) else { return nil }
        return try revision(text, of: option)
    }

    private static func revision(_ text: String, of name: String) throws(UsageError) -> ConfigurationRevision {
        guard let revision = ConfigurationRevision(parsing: text) else {
            throw UsageError(
                "\(name) \(printable(text)) is not a revision number; see `gwnode config history`")
        }
        return revision
    }

    /// Returns the validated `--message` value. The configuration history requires a single short line without control
    /// characters.
    static func message(_ parsed: ParsedArguments) throws(UsageError) -> String? {
        guard let message = parsed.value("--message") else { return nil }
        guard message.utf8.count <= 160,
            message.unicodeScalars.allSatisfy({ $0.properties.generalCategory != .control })
        else { throw UsageError("--message must be one line of at most 160 bytes") }
        return message
    }

    static func diff(_ parsed: ParsedArguments) throws(UsageError) -> CLIInvocation {
        let (from, to) = (try revision("--from", parsed), try revision("--to", parsed))
        let exitCode = parsed.has("--exit-code")
        if parsed.operands.isEmpty {
            return .compareRevisions(
                try access(parsed), from: from, to: to, consistency(parsed), exitCode: exitCode, part: try part(parsed))
        }
        if to != nil { throw UsageError("--to and FILE cannot be used together") }
        return .compareFiles(
            try access(parsed), from: from, try files(parsed.operands, parsed), consistency(parsed), exitCode: exitCode)
    }

    static func rollback(_ parsed: ParsedArguments) throws(UsageError) -> CLIInvocation {
        let target = try parsed.operands.first.map { text throws(UsageError) in try revision(text, of: "REVISION") }
        return .rollBack(
            try access(parsed), to: target, ifRevision: try revision("--if-revision", parsed), part: try part(parsed))
    }

    static func show(_ parsed: ParsedArguments) throws(UsageError) -> CLIInvocation {
        let format = parsed.value("--format") ?? "json5"
        guard ["json5", "json"].contains(format) else {
            throw UsageError("--format \(printable(format)) is unknown; use json5 or json")
        }
        return .showConfiguration(
            try access(parsed), try revision("--revision", parsed), consistency(parsed), part: try part(parsed),
            asJSON: format == "json")
    }

    static func partRemoval(_ parsed: ParsedArguments) throws(UsageError) -> CLIInvocation {
        let names = parsed.operands + parsed.list("--part")
        guard names.count == 1 else {
            throw UsageError("config remove needs the name of one part; see `gwnode config parts`")
        }
        return .removePart(try access(parsed), names[0], try changeOptions(parsed))
    }

    static func part(_ parsed: ParsedArguments) throws(UsageError) -> String? {
        guard let part = parsed.value("--part") else { return nil }
        guard Schema<String>.isName(part) else {
            throw UsageError("--part \(printable(part)) is not a name of 1 to 64 letters, digits, `-`, `_` or `.`")
        }
        return part
    }

    static func files(_ paths: [String], _ parsed: ParsedArguments) throws(UsageError) -> ConfigurationFileArguments {
        if parsed.has("--part"), paths.count > 1 {
            throw UsageError("--part takes one file; several files are named after themselves")
        }
        return ConfigurationFileArguments(paths, part: try part(parsed))
    }

    static func changeOptions(_ parsed: ParsedArguments) throws(UsageError) -> ConfigurationChangeOptions {
        if parsed.has("--part"), parsed.has("--prune") {
            throw UsageError("--part and --prune cannot be used together")
        }
        return ConfigurationChangeOptions(
            ifRevision: try revision("--if-revision", parsed), message: try message(parsed),
            prunes: parsed.has("--prune"),
            isDryRun: parsed.has("--dry-run"))
    }
}
