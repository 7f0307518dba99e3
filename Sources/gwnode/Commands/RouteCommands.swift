import Admin
import Configuration
import Model
import Posix

/// Implements `gwnode explain` and `gwnode route weight`.
enum RouteCommands {
    static func explain(
        _ client: ClusterAdminClient, _ request: RequestToExplain, _ format: OutputFormat,
        _ consistency: AdminServices.Consistency
    ) throws(CommandError) -> ExitCode {
        let parameters = [
            ("method", request.method), ("url", request.url), ("client", "\(request.client)"),
            ("headers", request.headers.joined(separator: "\n")),
        ]
        let query = parameters.map { "\($0)=\(PercentEncoding.encode($1))" }
        let document = try client.send(expecting: ExplanationDocument.self, .get("/v1/explain", query, consistency))
        switch format {
        case .json: Terminal.write(String(decoding: AdminResponse.json(document).body, as: UTF8.self))
        case .table: Terminal.write(RouteExplanationFormatter.text(document))
        }
        return .success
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
