import Gateway
import Posix

enum ConfigurationCommands {
    static func show(
        _ client: ClusterClient, _ revision: Revision?, _ consistency: AdminServices.Consistency
    ) throws(CommandError) -> ExitCode {
        let answer = try text(client, revision, consistency)
        Terminal.write(String(decoding: answer.body, as: UTF8.self))
        if let tag = answer.entityTag { Terminal.note("revision \(printable(tag.filter { $0 != "\"" }))") }
        if revision == nil { try noteRegistrations(client) }
        return .success
    }

    /// Tells the user if there are self-registered backends, which do not appear in the configuration text.
    private static func noteRegistrations(_ client: ClusterClient) throws(CommandError) {
        let count = try client.status(.stale).upstreams.flatMap(\.backends).count { $0.registration != nil }
        if count > 0 {
            Terminal.note("not shown: \(counted(count, "registered backend")); see `gwnode backend list`")
        }
    }

    static func apply(
        _ client: ClusterClient, file: String, ifRevision: Revision?, message: String?
    ) throws(CommandError) -> ExitCode {
        let source = try FileIO.readConfiguration(file, as: .gateway)
        let name = file == FileIO.standardStream ? "stdin" : file
        let reason = message.map { "&message=\(PercentEncoding.encode($0))" } ?? ""
        let client = message == nil ? client : try client.askingNewNodes(for: "--message")
        let target = "/v1/config?name=\(PercentEncoding.encode(name))\(reason)"
        let document = try client.ask(for: RevisionDocument.self, .put(target, source, ifMatch: tag(ifRevision)))
        guard let revision = document.revision else {
            throw CommandError(.failure, "the node's response has no revision; see `gwnode status`")
        }
        for warning in document.warnings ?? [] { Terminal.note("warning: \(printable(warning))") }
        Terminal.write(
            document.unchanged == true
                ? "no change: revision \(revision) already has this text\n" : "revision \(revision) is in force\n")
        return .success
    }

    static func history(
        _ client: ClusterClient, _ format: OutputFormat, _ consistency: AdminServices.Consistency
    ) throws(CommandError) -> ExitCode {
        let history = try client.ask(for: HistoryDocument.self, .get("/v1/config/history", [], consistency))
        switch format {
        case .json: Terminal.write(String(decoding: AdminResponse.json(history).body, as: UTF8.self))
        case .table:
            let lines = HistoryReport.table(history).lines(coloured: Terminal.isColoured)
            Terminal.write(lines.map { $0 + "\n" }.joined())
        }
        return .success
    }

    /// Prints the diff between two revisions. Returns true if they are identical.
    static func compare(
        _ client: ClusterClient, from: Revision?, to: Revision?, _ consistency: AdminServices.Consistency
    ) throws(CommandError) -> Bool {
        let query = [from.map { "from=\($0)" }, to.map { "to=\($0)" }].compactMap(\.self)
        let answer = try client.ask(.get("/v1/config/diff", query, consistency))
        Terminal.write(DiffFormatter.text(String(decoding: answer.body, as: UTF8.self)))
        return answer.body.isEmpty
    }

    /// Prints the diff between a revision and a local file. Returns true if they are identical.
    static func compare(
        _ client: ClusterClient, from: Revision?, file: String, _ consistency: AdminServices.Consistency
    ) throws(CommandError) -> Bool {
        let source = String(decoding: try FileIO.readConfiguration(file, as: .gateway), as: UTF8.self)
        let answer = try text(client, from, consistency)
        let revision = answer.entityTag.map { $0.filter { $0 != "\"" } } ?? "in force"
        let difference = LineDiff(from: String(decoding: answer.body, as: UTF8.self), to: source)
        Terminal.write(
            DiffFormatter.text(difference.unified(from: "revision \(revision)", to: FileIO.name(of: file))))
        return difference.isEmpty
    }

    static func rollBack(
        _ client: ClusterClient, to revision: Revision?, ifRevision: Revision?
    ) throws(CommandError) -> ExitCode {
        let body = MemberCommands.encoded(RollbackDocument(revision: revision?.number))
        let call = AdminClientRequest.post("/v1/config/rollback", body, ifMatch: tag(ifRevision))
        let restored = try client.ask(for: RestoredDocument.self, call)
        Terminal.write(
            restored.unchanged == true
                ? "no change: revision \(restored.revision) already has the text of revision \(restored.restored)\n"
                : "revision \(restored.revision) is in force, with the text of revision \(restored.restored)\n")
        return .success
    }

    private static func text(
        _ client: ClusterClient, _ revision: Revision?, _ consistency: AdminServices.Consistency
    ) throws(CommandError) -> AdminClientResponse {
        try client.ask(.get("/v1/config", revision.map { ["revision=\($0)"] } ?? [], consistency))
    }

    private static func tag(_ revision: Revision?) -> String? { revision.map { "\"\($0)\"" } }
}
