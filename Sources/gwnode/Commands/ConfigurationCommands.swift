import Admin
import Model
import Posix

enum ConfigurationCommands {
    static func show(
        _ client: ClusterAdminClient, _ revision: ConfigurationRevision?, _ consistency: AdminServices.Consistency
    ) throws(CommandError) -> ExitCode {
        let response = try fetchConfiguration(client, revision, consistency)
        Terminal.write(String(decoding: response.body, as: UTF8.self))
        if let tag = response.entityTag { Terminal.writeNotice("revision \(printable(tag.filter { $0 != "\"" }))") }
        if revision == nil { try printRegistrationNotice(client) }
        return .success
    }

    /// Tells the user if there are self-registered backends, which do not appear in the configuration text.
    private static func printRegistrationNotice(_ client: ClusterAdminClient) throws(CommandError) {
        let count = try client.status(.stale).upstreams.flatMap(\.backends).count { $0.registration != nil }
        if count > 0 {
            Terminal.writeNotice("not shown: \(counted(count, "registered backend")); see `gwnode backend list`")
        }
    }

    static func apply(
        _ client: ClusterAdminClient, file: String, ifRevision: ConfigurationRevision?, message: String?
    ) throws(CommandError) -> ExitCode {
        let source = try CommandLineFileIO.readConfiguration(file, as: .gateway)
        let name = file == CommandLineFileIO.standardStream ? "stdin" : file
        let messageParameter = message.map { "&message=\(PercentEncoding.encode($0))" } ?? ""
        let client = message == nil ? client : try client.excludingOldNodes(for: "--message")
        let target = "/v1/config?name=\(PercentEncoding.encode(name))\(messageParameter)"
        let document = try client.send(
            expecting: RevisionDocument.self, .put(target, source, ifMatch: entityTag(ifRevision)))
        guard let revision = document.revision else {
            throw CommandError(.failure, "the node's response has no revision; see `gwnode status`")
        }
        for warning in document.warnings ?? [] { Terminal.writeNotice("warning: \(printable(warning))") }
        Terminal.write(
            document.unchanged == true
                ? "no change: revision \(revision) already has this text\n" : "revision \(revision) is in force\n")
        return .success
    }

    static func history(
        _ client: ClusterAdminClient, _ format: OutputFormat, _ consistency: AdminServices.Consistency
    ) throws(CommandError) -> ExitCode {
        let history = try client.send(expecting: HistoryDocument.self, .get("/v1/config/history", [], consistency))
        switch format {
        case .json: Terminal.write(String(decoding: AdminResponse.json(history).body, as: UTF8.self))
        case .table:
            let lines = ConfigurationHistoryFormatter.table(history).lines(coloured: Terminal.isColoured)
            Terminal.write(lines.map { $0 + "\n" }.joined())
        }
        return .success
    }

    /// Prints the diff between two revisions. Returns true if they are identical.
    static func compare(
        _ client: ClusterAdminClient, from: ConfigurationRevision?, to: ConfigurationRevision?,
        _ consistency: AdminServices.Consistency
    ) throws(CommandError) -> Bool {
        let query = [from.map { "from=\($0)" }, to.map { "to=\($0)" }].compactMap(\.self)
        let response = try client.send(.get("/v1/config/diff", query, consistency))
        Terminal.write(DiffFormatter.text(String(decoding: response.body, as: UTF8.self)))
        return response.body.isEmpty
    }

    /// Prints the diff between a revision and a local file. Returns true if they are identical.
    static func compare(
        _ client: ClusterAdminClient, from: ConfigurationRevision?, file: String,
        _ consistency: AdminServices.Consistency
    ) throws(CommandError) -> Bool {
        let source = String(decoding: try CommandLineFileIO.readConfiguration(file, as: .gateway), as: UTF8.self)
        let response = try fetchConfiguration(client, from, consistency)
        let revision = response.entityTag.map { $0.filter { $0 != "\"" } } ?? "in force"
        let difference = LineDiff(from: String(decoding: response.body, as: UTF8.self), to: source)
        Terminal.write(
            DiffFormatter.text(
                difference.unified(from: "revision \(revision)", to: CommandLineFileIO.displayName(of: file))))
        return difference.isEmpty
    }

    static func rollBack(
        _ client: ClusterAdminClient, to revision: ConfigurationRevision?, ifRevision: ConfigurationRevision?
    ) throws(CommandError) -> ExitCode {
        let body = MemberCommands.encoded(RollbackDocument(revision: revision?.number))
        let request = AdminClientRequest.post("/v1/config/rollback", body, ifMatch: entityTag(ifRevision))
        let restored = try client.send(expecting: RestoredDocument.self, request)
        Terminal.write(
            restored.unchanged == true
                ? "no change: revision \(restored.revision) already has the text of revision \(restored.restored)\n"
                : "revision \(restored.revision) is in force, with the text of revision \(restored.restored)\n")
        return .success
    }

    private static func fetchConfiguration(
        _ client: ClusterAdminClient, _ revision: ConfigurationRevision?, _ consistency: AdminServices.Consistency
    ) throws(CommandError) -> AdminClientResponse {
        try client.send(.get("/v1/config", revision.map { ["revision=\($0)"] } ?? [], consistency))
    }

    private static func entityTag(_ revision: ConfigurationRevision?) -> String? { revision.map { "\"\($0)\"" } }
}
