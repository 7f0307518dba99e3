import Admin
import Configuration
import HTTP
import Model
import Node
import Posix
import Proxy

/// Implements `gwnode routes`, `gwnode explain` and `gwnode route weight`.
enum RouteCommands {
    static func list(
        _ client: ClusterAdminClient, part: String?, _ format: OutputFormat, _ consistency: AdminServices.Consistency
    ) throws(CommandError) -> ExitCode {
        let request = AdminClientRequest.get("/v1/routes", try client.query(selecting: part), consistency)
        let routes = try client.send(expecting: RoutesDocument.self, request)
        return ConfigurationCommands.print(routes, as: format, RouteListFormatter.table(routes))
    }

    static func explain(
        _ client: ClusterAdminClient, _ request: RequestToExplain, _ format: OutputFormat,
        _ consistency: AdminServices.Consistency, assuming arguments: ConfigurationFileArguments
    ) throws(CommandError) -> ExitCode {
        let parameters = [
            ("method", request.method), ("url", request.url), ("client", "\(request.client)"),
            ("headers", request.headers.joined(separator: "\n")),
        ]
        let query = parameters.map { "\($0)=\(PercentEncoding.encode($1))" }
        let files = try arguments.read()
        let document: ExplanationDocument
        do throws(CommandError) {
            var call = AdminClientRequest.get(
                "/v1/explain", query + (try client.query(selecting: arguments.part)), consistency)
            if !files.isEmpty {
                call = .post(call.target, MemberCommands.encoded(FilesDocument(files)))
            }
            document = try client.send(expecting: ExplanationDocument.self, call)
        } catch {
            guard error.code == .unreachable, files.contains(where: { $0.name == PartName.main }) else { throw error }
            Terminal.writeNotice("no node answered; using only these files, with no consumers and all backends up")
            document = try explainOffline(request, files)
        }
        switch format {
        case .json: Terminal.write(String(decoding: AdminResponse.json(document).body, as: UTF8.self))
        case .table: Terminal.write(RouteExplanationFormatter.text(document))
        }
        return .success
    }

    private static func explainOffline(_ request: RequestToExplain, _ files: [ConfigurationFile]) throws(CommandError)
        -> ExplanationDocument
    {
        let configuration = try ValidateCommand.proposal(of: files).assembled.merged
        do throws(RequestToExplainError) {
            return try ExplanationDocument(of: request, in: configuration) { name in
                let upstream = configuration.upstreams.first { $0.name == name }
                return (upstream?.backends.map(\.address.description) ?? [])
                    + (upstream?.discoveredEntries ?? [])
            }
        } catch {
            switch error {
            case .invalidURL(let text):
                throw CommandError(.failure, "\(text) is not a URL such as https://example.org/api")
            case .invalidRequest(let error):
                throw CommandError(.failure, "the gateway would reject this request: \(error.reason)")
            }
        }
    }

    static func setWeight(
        _ client: ClusterAdminClient, _ edit: RouteWeightEdit, ifRevision: ConfigurationRevision?
    ) throws(CommandError) -> ExitCode {
        let target =
            "/v1/routes/\(PercentEncoding.encode(edit.route))/weights/\(PercentEncoding.encode(edit.upstream))"
        let body = MemberCommands.encoded(RouteWeightDocument(weight: edit.weight))
        let request = AdminClientRequest.put(target, body, ifMatch: ifRevision.map { "\"\($0)\"" })
        guard let revision = try client.send(expecting: RevisionDocument.self, request).revision else {
            throw CommandError(.failure, "the node's response has no revision; see `gwnode status`")
        }
        Terminal.write(
            printable("\(edit.upstream) has weight \(edit.weight) in \(edit.route), revision \(revision)")
                + "\n")
        return .success
    }
}
