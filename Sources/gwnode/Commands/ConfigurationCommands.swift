import Admin
import Configuration
import HTTP
import Model
import Node
import Posix

/// The options of `gwnode config apply` and `gwnode config remove`.
package struct ConfigurationChangeOptions: Equatable, Sendable {
    package var ifRevision: ConfigurationRevision?
    package var message: String?
    package var prunes: Bool
    package var isDryRun: Bool

    package init(
        ifRevision: ConfigurationRevision? = nil, message: String? = nil, prunes: Bool = false, isDryRun: Bool = false
    ) {
        self.ifRevision = ifRevision
        self.message = message
        self.prunes = prunes
        self.isDryRun = isDryRun
    }

    fileprivate var query: [String] {
        [
            message.map { "message=\(PercentEncoding.encode($0))" }, prunes ? "prune=true" : nil,
            isDryRun ? "validate=only" : nil,
        ]
        .compactMap(\.self)
    }
}

enum ConfigurationCommands {
    static func show(
        _ client: ClusterAdminClient, _ revision: ConfigurationRevision?, _ consistency: AdminServices.Consistency,
        part: String?, asJSON: Bool
    ) throws(CommandError) -> ExitCode {
        let response = try fetch(client, try client.query(selecting: part), revision, consistency)
        // Converting here also works with nodes of older versions.
        let json = asJSON ? (try? JSON5Parser.parse(response.body))?.jsonText : nil
        if asJSON, json == nil {
            throw CommandError(.failure, "the node's response is not JSON5; omit --format to see it")
        }
        Terminal.write(json ?? String(decoding: response.body, as: UTF8.self))
        if let tag = response.entityTag { Terminal.writeNotice("revision \(printable(tag.filter { $0 != "\"" }))") }
        if revision == nil, part == nil { try printOmissions(client) }
        return .success
    }

    /// Tells the user about parts and self-registered backends, which do not appear in the text of the main file.
    private static func printOmissions(_ client: ClusterAdminClient) throws(CommandError) {
        let count = try client.status(.stale).upstreams.flatMap(\.backends).count { $0.registration != nil }
        if count > 0 {
            Terminal.writeNotice("not shown: \(counted(count, "registered backend")); see `gwnode backend list`")
        }
        if let parts = try? client.parts().parts, !parts.isEmpty {
            Terminal.writeNotice("not shown: \(counted(parts.count, "part")); see `gwnode config parts`")
        }
    }

    static func apply(
        _ client: ClusterAdminClient, _ arguments: ConfigurationFileArguments, _ options: ConfigurationChangeOptions
    ) throws(CommandError) -> ExitCode {
        let files = try arguments.read()
        let request: AdminClientRequest
        var client = client
        if files.count == 1, !options.prunes {
            if options.message != nil, arguments.part == nil { client = try client.excludingOldNodes(for: "--message") }
            let query =
                try client.query(selecting: arguments.part) + ["name=\(PercentEncoding.encode(files[0].displayName))"]
            request = .put(target("/v1/config", query + options.query), Array(files[0].source.utf8))
        } else {
            let others = Set(try client.parts().parts.map(\.name)).subtracting(files.map(\.name)).sorted()
            if !others.isEmpty {
                let fate = options.prunes ? "parts to remove" : "other parts, which stay"
                Terminal.writeNotice("\(fate): \(printable(others.joined(separator: ", ")))")
            }
            request = .put(target("/v1/config/files", options.query), MemberCommands.encoded(FilesDocument(files)))
        }
        do { return try submit(request, client, options) } catch {
            let lacksListeners = error.lines.contains { $0.contains(": listeners: missing") }
            guard lacksListeners, arguments.paths.count == 1 else { throw error }
            throw CommandError(error.code, lines: error.lines + ["if this file is a part, add --part NAME"])
        }
    }

    static func remove(_ client: ClusterAdminClient, part: String, _ options: ConfigurationChangeOptions)
        throws(CommandError) -> ExitCode
    {
        try submit(.delete(target("/v1/config", try client.query(selecting: part) + options.query)), client, options)
    }

    private static func submit(
        _ request: AdminClientRequest, _ client: ClusterAdminClient, _ options: ConfigurationChangeOptions
    ) throws(CommandError) -> ExitCode {
        var request = request
        request.ifMatch = entityTag(options.ifRevision)
        let document = try client.send(expecting: RevisionDocument.self, request)
        if options.isDryRun {
            Terminal.write("valid; nothing was changed\n")
            return .success
        }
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
        _ client: ClusterAdminClient, _ format: OutputFormat, _ consistency: AdminServices.Consistency, part: String?
    ) throws(CommandError) -> ExitCode {
        let request = AdminClientRequest.get("/v1/config/history", try client.query(selecting: part), consistency)
        let history = try client.send(expecting: HistoryDocument.self, request)
        return print(history, as: format, ConfigurationHistoryFormatter.table(history))
    }

    static func listParts(
        _ client: ClusterAdminClient, _ format: OutputFormat, _ consistency: AdminServices.Consistency
    )
        throws(CommandError) -> ExitCode
    {
        let parts = try client.parts([], consistency)
        return print(parts, as: format, ConfigurationHistoryFormatter.table(parts))
    }

    static func print(_ document: some Encodable, as format: OutputFormat, _ table: @autoclosure () -> TextTable)
        -> ExitCode
    {
        switch format {
        case .json: Terminal.write(String(decoding: AdminResponse.json(document).body, as: UTF8.self))
        case .table: Terminal.write(table().lines(coloured: Terminal.isColoured).map { $0 + "\n" }.joined())
        }
        return .success
    }

    /// Prints the diff between two revisions. Returns true if they are identical.
    static func compare(
        _ client: ClusterAdminClient, from: ConfigurationRevision?, to: ConfigurationRevision?,
        _ consistency: AdminServices.Consistency, part: String?
    ) throws(CommandError) -> Bool {
        let query =
            try client.query(selecting: part) + [from.map { "from=\($0)" }, to.map { "to=\($0)" }].compactMap(\.self)
        let response = try client.send(.get("/v1/config/diff", query, consistency))
        Terminal.write(DiffFormatter.text(String(decoding: response.body, as: UTF8.self)))
        return response.body.isEmpty
    }

    /// Prints the diffs between a revision and local files. Returns true if they are identical.
    static func compare(
        _ client: ClusterAdminClient, from: ConfigurationRevision?, _ arguments: ConfigurationFileArguments,
        _ consistency: AdminServices.Consistency
    ) throws(CommandError) -> Bool {
        var isSame = true
        for (file, path) in zip(try arguments.read(), arguments.paths) {
            let query = file.name == PartName.main ? [] : ["part=\(PercentEncoding.encode(file.name))"]
            var (old, label) = ("", "no part \(file.name)")
            let exists = query.isEmpty ? true : try !client.parts(query, consistency).parts.isEmpty
            if exists || from != nil {
                let response = try fetch(client, query, from, consistency)
                let revision = response.entityTag.map { $0.filter { $0 != "\"" } } ?? "in force"
                old = String(decoding: response.body, as: UTF8.self)
                label = "\(query.isEmpty ? "" : "part \(file.name), ")revision \(revision)"
            }
            let difference = LineDiff(from: old, to: file.source)
            Terminal.write(
                DiffFormatter.text(difference.unified(from: label, to: CommandLineFileIO.displayName(of: path))))
            isSame = isSame && difference.isEmpty
        }
        return isSame
    }

    static func rollBack(
        _ client: ClusterAdminClient, to revision: ConfigurationRevision?, ifRevision: ConfigurationRevision?,
        part: String?
    ) throws(CommandError) -> ExitCode {
        let body = MemberCommands.encoded(RollbackDocument(revision: revision?.number))
        let target = target("/v1/config/rollback", try client.query(selecting: part))
        let restored = try client.send(
            expecting: RestoredDocument.self, .post(target, body, ifMatch: entityTag(ifRevision)))
        Terminal.write(
            restored.unchanged == true
                ? "no change: revision \(restored.revision) already has the text of revision \(restored.restored)\n"
                : "revision \(restored.revision) is in force, with the text of revision \(restored.restored)\n")
        return .success
    }

    private static func fetch(
        _ client: ClusterAdminClient, _ query: [String], _ revision: ConfigurationRevision?,
        _ consistency: AdminServices.Consistency
    ) throws(CommandError) -> AdminClientResponse {
        try client.send(.get("/v1/config", query + (revision.map { ["revision=\($0)"] } ?? []), consistency))
    }

    private static func target(_ path: String, _ query: [String]) -> String {
        query.isEmpty ? path : "\(path)?\(query.joined(separator: "&"))"
    }

    private static func entityTag(_ revision: ConfigurationRevision?) -> String? { revision.map { "\"\($0)\"" } }
}
