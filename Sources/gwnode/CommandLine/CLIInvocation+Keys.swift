import Model
import Posix
import State

/// The source of the value for `gwnode keys put`: a command-line argument or a file.
package enum KeyValueInputArgument: Equatable, Sendable {
    case text(String)
    case file(String)
}

extension CLIInvocation {
    static func key(_ parsed: ParsedArguments) throws(UsageError) -> KeyValueKey {
        let text = parsed.operands[0]
        guard let key = KeyValueKey(text) else {
            throw UsageError("\(printable(text)) is not a valid key; a key is \(KeyValueKey.syntaxDescription)")
        }
        return key
    }

    static func keyPrefix(_ parsed: ParsedArguments) throws(UsageError) -> String {
        let prefix = parsed.operands.first ?? ""
        guard KeyValueKey.isPrefix(prefix) else {
            throw UsageError("\(printable(prefix)) is not a valid prefix; a key is \(KeyValueKey.syntaxDescription)")
        }
        return prefix
    }

    static func keyValue(_ parsed: ParsedArguments) throws(UsageError) -> KeyValueInputArgument {
        switch (parsed.operands.dropFirst().first, parsed.value("--file")) {
        case (let text?, nil): return .text(text)
        case (nil, let file?): return .file(file)
        case (nil, nil), (_?, _?): throw UsageError("keys put needs VALUE or --file FILE, not both")
        }
    }

    static func condition(_ parsed: ParsedArguments) throws(UsageError) -> KeyValueChange.Condition {
        guard let revision = try revision("--if-revision", parsed) else {
            return parsed.has("--if-absent") ? .absent : .any
        }
        if parsed.has("--if-absent") {
            throw UsageError("--if-absent and --if-revision cannot be used together")
        }
        return .unchangedSince(KeyValueRevision(revision.number))
    }
}
