import Admin
import FoundationEssentials
import HTTP
import Node
import Posix
import State

/// Implements `gwnode keys list`, `get`, `put` and `delete`.
enum KeyValueCommands {
    static func list(
        _ client: ClusterAdminClient, prefix: String, _ format: OutputFormat, _ consistency: AdminServices.Consistency
    ) throws(CommandError) -> ExitCode {
        let target = "/v1/keys?prefix=\(PercentEncoding.encode(prefix))\(consistency == .stale ? "&stale" : "")"
        let response = try client.send(.get(target))
        switch format {
        case .json: Terminal.write(bytes: response.body)
        case .table:
            guard let document = try? JSONDecoder().decode(KeysDocument.self, from: Data(response.body)) else {
                throw CommandError(.failure, "the node's response is not a list of keys")
            }
            var table = TextTable(columns: [.left, .right, .right, .left])
            table.add(["KEY", "REVISION", "BYTES", "CHANGED"].map { .init($0, .heading) })
            for key in document.keys {
                table.add([.init(key.key), .init("\(key.revision)"), .init("\(key.bytes)"), .init(key.changedAt)])
            }
            Terminal.write(table.lines(coloured: Terminal.isColoured).map { $0 + "\n" }.joined())
        }
        return .success
    }

    static func get(
        _ client: ClusterAdminClient, _ key: KeyValueKey, _ consistency: AdminServices.Consistency
    ) throws(CommandError) -> ExitCode {
        let response = try client.send(.get("/v1/keys/\(key)\(consistency == .stale ? "?stale" : "")"))
        Terminal.write(bytes: response.body)
        if let tag = response.entityTag { Terminal.writeNotice("revision \(printable(tag.filter { $0 != "\"" }))") }
        return .success
    }

    static func put(
        _ client: ClusterAdminClient, _ key: KeyValueKey, _ value: KeyValueInputArgument,
        _ condition: KeyValueChange.Condition
    ) throws(CommandError) -> ExitCode {
        let bytes =
            switch value {
            case .text(let text): Array(text.utf8)
            case .file(let path): try CommandLineFileIO.read(path)
            }
        return try change(client, AdminClientRequest.put("/v1/keys/\(key)", bytes), condition) {
            "\(key) is set; revision \($0)"
        }
    }

    static func delete(
        _ client: ClusterAdminClient, _ key: KeyValueKey, _ condition: KeyValueChange.Condition
    ) throws(CommandError) -> ExitCode {
        try change(client, AdminClientRequest.delete("/v1/keys/\(key)"), condition) { _ in "\(key) is deleted" }
    }

    private static func change(
        _ client: ClusterAdminClient, _ request: AdminClientRequest, _ condition: KeyValueChange.Condition,
        _ successMessage: (UInt64) -> String
    ) throws(CommandError) -> ExitCode {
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
        Terminal.write(successMessage(document.revision) + "\n")
        return .success
    }
}
