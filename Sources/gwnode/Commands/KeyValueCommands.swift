import Admin
import FoundationEssentials
import HTTP
import Model
import Node
import Posix
import State

struct KeysListCommand: Command {
    static let syntax = CommandSyntax(
        name: "keys list", section: .keys,
        operands: "[PREFIX]", operandCount: 0...1, options: OptionSyntax.access + [.format, .stale],
        summary: "Lists the keys in the key-value store.",
        examples: [("gwnode keys list deploy/", "List the keys that start with deploy/")])

    private let access: AdminClientOptions
    private let prefix: String
    private let format: OutputFormat
    private let consistency: AdminServices.Consistency

    init(_ arguments: ParsedArguments) throws(UsageError) {
        (access, prefix) = (try .init(arguments), arguments.operands.first ?? "")
        guard KeyValueKey.isPrefix(prefix) else {
            throw UsageError("\(printable(prefix)) is not a valid prefix; a key is \(KeyValueKey.syntaxDescription)")
        }
        (format, consistency) = (try arguments.format(), arguments.consistency)
    }

    func run() throws(CommandError) {
        let request = AdminClientRequest.get("/v1/keys", ["prefix=\(PercentEncoding.encode(prefix))"], consistency)
        let response = try access.makeClient().send(request)
        guard format == .table else { return Terminal.write(bytes: response.body) }
        guard let document = try? JSONDecoder().decode(KeysDocument.self, from: Data(response.body)) else {
            throw CommandError(.failure, "the node's response is not a list of keys")
        }
        let rows = document.keys.map { [$0.key, "\($0.revision)", "\($0.bytes)", $0.changedAt] }
        Terminal.write(TextTable(["KEY", "REVISION", "BYTES", "CHANGED"], rows, rightAligned: [1, 2]).text)
    }
}

struct KeysGetCommand: Command {
    static let syntax = CommandSyntax(
        name: "keys get", section: .keys, operands: "KEY", operandCount: 1...1, options: OptionSyntax.access + [.stale],
        summary: "Prints the value of a key.",
        details: "The value goes to standard output, unchanged, and its revision to standard error.",
        examples: [("gwnode keys get deploy/lock", "Show who holds a lock")])

    private let access: AdminClientOptions
    private let key: KeyValueKey
    private let consistency: AdminServices.Consistency

    init(_ arguments: ParsedArguments) throws(UsageError) {
        (access, key, consistency) = (try .init(arguments), try arguments.key(), arguments.consistency)
    }

    func run() throws(CommandError) {
        let response = try access.makeClient().send(.get("/v1/keys/\(key)", [], consistency))
        Terminal.write(bytes: response.body)
        if let tag = response.entityTag { Terminal.writeNotice("revision \(printable(tag.filter { $0 != "\"" }))") }
    }
}

package enum KeyValueInputArgument: Equatable, Sendable {
    case text(String)
    case file(String)
}

struct KeysPutCommand: Command {
    static let syntax = CommandSyntax(
        name: "keys put", section: .keys, operands: "KEY [VALUE]", operandCount: 1...2,
        options: OptionSyntax.access + [
            .value("--file", "FILE", "Read the value from this file."),
            .flag("--if-absent", "Fail if the key exists."), .ifKeyRevision,
        ],
        summary: "Sets a key.",
        details: """
            All nodes share the keys. The command returns when a majority of nodes has the value on disk. A key is \
            \(KeyValueKey.syntaxDescription). A value has at most \(KeyValueStore.Limit.valueBytes) bytes, and the store at most \
            \(KeyValueStore.Limit.keys) keys.
            """,
        examples: [
            ("gwnode keys put deploy/lock alice --if-absent", "Take a lock; fails if someone else holds it"),
            ("gwnode keys put flags/checkout on", "Set a key unconditionally"),
        ])

    private let access: AdminClientOptions
    private let key: KeyValueKey
    private let value: KeyValueInputArgument
    private let condition: KeyValueChange.Condition

    init(_ arguments: ParsedArguments) throws(UsageError) {
        (access, key) = (try .init(arguments), try arguments.key())
        switch (arguments.operands.dropFirst().first, arguments.value("--file")) {
        case (let text?, nil): value = .text(text)
        case (nil, let file?): value = .file(file)
        case (nil, nil), (_?, _?): throw UsageError("keys put needs VALUE or --file FILE, not both")
        }
        condition = try arguments.condition()
    }

    func run() throws(CommandError) {
        let client = try access.makeClient()
        let bytes =
            switch value {
            case .text(let text): Array(text.utf8)
            case .file(let path): try CommandLineFileIO.read(path)
            }
        let revision = try change(client, .put("/v1/keys/\(key)", bytes), condition)
        Terminal.write("\(key) is set; revision \(revision)\n")
    }
}

struct KeysDeleteCommand: Command {
    static let syntax = CommandSyntax(
        name: "keys delete", section: .keys, operands: "KEY", operandCount: 1...1,
        options: OptionSyntax.access + [.ifKeyRevision],
        summary: "Deletes a key.",
        examples: [("gwnode keys delete deploy/lock --if-revision 7", "Release a lock only if you still hold it")])

    private let access: AdminClientOptions
    private let key: KeyValueKey
    private let condition: KeyValueChange.Condition

    init(_ arguments: ParsedArguments) throws(UsageError) {
        (access, key, condition) = (try .init(arguments), try arguments.key(), try arguments.condition())
    }

    func run() throws(CommandError) {
        _ = try change(access.makeClient(), .delete("/v1/keys/\(key)"), condition)
        Terminal.write("\(key) is deleted\n")
    }
}

extension OptionSyntax {
    fileprivate static let ifKeyRevision = OptionSyntax.value(
        "--if-revision", "N", "Fail unless the key is still at revision N.")
}

extension ParsedArguments {
    fileprivate func key() throws(UsageError) -> KeyValueKey {
        if let key = KeyValueKey(operands[0]) { return key }
        throw UsageError("\(printable(operands[0])) is not a valid key; a key is \(KeyValueKey.syntaxDescription)")
    }

    fileprivate func condition() throws(UsageError) -> KeyValueChange.Condition {
        guard let revision = try revision() else { return has("--if-absent") ? .absent : .any }
        try refuse("--if-absent", with: "--if-revision")
        return .unchangedSince(KeyValueRevision(revision.number))
    }
}

/// Sends a conditional change, and returns the revision that it created.
private func change(
    _ client: ClusterAdminClient, _ request: AdminClientRequest, _ condition: KeyValueChange.Condition
) throws(CommandError) -> UInt64 {
    var request = request
    switch condition {
    case .any: break
    case .absent: request.ifNoneMatch = "*"
    case .present: request.ifMatch = "*"
    case .unchangedSince(let revision): request.ifMatch = "\"\(revision)\""
    }
    let response = try client.send(request)
    guard let document = try? JSONDecoder().decode(KeyRevisionDocument.self, from: Data(response.body)) else {
        throw CommandError(.failure, "the node's response has no revision; see `gwnode keys list`")
    }
    return document.revision
}
