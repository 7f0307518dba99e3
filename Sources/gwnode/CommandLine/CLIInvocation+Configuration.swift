import Admin
import Model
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
        guard let file = parsed.operands.first else {
            return .compareRevisions(try access(parsed), from: from, to: to, consistency(parsed), exitCode: exitCode)
        }
        if to != nil { throw UsageError("--to and FILE cannot be used together") }
        return .compareFile(try access(parsed), from: from, file: file, consistency(parsed), exitCode: exitCode)
    }

    static func rollback(_ parsed: ParsedArguments) throws(UsageError) -> CLIInvocation {
        let target = try parsed.operands.first.map { text throws(UsageError) in try revision(text, of: "REVISION") }
        return .rollBack(try access(parsed), to: target, ifRevision: try revision("--if-revision", parsed))
    }
}
