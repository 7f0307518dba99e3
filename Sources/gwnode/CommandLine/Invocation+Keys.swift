import Model
import Posix
import State

/// The source of the value for `gwnode keys put`: a command-line argument or a file.
package enum KeyValueSource: Equatable, Sendable {
    case text(String)
    case file(String)
}

extension Invocation {
    static func key(_ parsed: ParsedArguments) throws(UsageError) -> KeyName {
        let text = parsed.operands[0]
        guard let key = KeyName(text) else {
            throw UsageError("\(printable(text)) is not a valid key; a key is \(KeyName.syntaxDescription)")
        }
        return key
    }

    static func keyPrefix(_ parsed: ParsedArguments) throws(UsageError) -> String {
        let prefix = parsed.operands.first ?? ""
        guard KeyName.isPrefix(prefix) else {
            throw UsageError("\(printable(prefix)) is not a valid prefix; a key is \(KeyName.syntaxDescription)")
        }
        return prefix
    }

    static func keyValue(_ parsed: ParsedArguments) throws(UsageError) -> KeyValueSource {
        switch (parsed.operands.dropFirst().first, parsed.value("--file")) {
        case (let text?, nil): return .text(text)
        case (nil, let file?): return .file(file)
        case (nil, nil), (_?, _?): throw UsageError("keys put needs VALUE or --file FILE, not both")
        }
    }

    static func condition(_ parsed: ParsedArguments) throws(UsageError) -> KeyChange.Condition {
        guard let revision = try revision("--if-revision", parsed) else {
            return parsed.has("--if-absent") ? .absent : .any
        }
        if parsed.has("--if-absent") {
            throw UsageError("--if-absent and --if-revision cannot be used together")
        }
        return .unchangedSince(KeyRevision(revision.number))
    }
}
