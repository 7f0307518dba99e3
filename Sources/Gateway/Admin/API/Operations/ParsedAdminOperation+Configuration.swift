import Model
import Posix

extension ParsedAdminOperation {

    static func rollbackRevision(_ request: AdminRequest) throws(Rejection) -> ConfigurationRevision? {
        if request.body.isEmpty { return nil }
        let example = "{\"revision\": 3}, or an empty body for the previous revision"
        return try decodeBody(RollbackDocument.self, in: request, example: example).revision.map {
            ConfigurationRevision($0)
        }
    }

    static func revision(in request: AdminRequest, _ parameter: String) throws(Rejection) -> ConfigurationRevision? {
        guard let text = request.query[parameter] else { return nil }
        guard let revision = ConfigurationRevision(parsing: text) else {
            throw rejection(400, "parameter \(parameter) is not a revision", "see /v1/config/history")
        }
        return revision
    }

    static func expectedRevisions(_ request: AdminRequest) throws(Rejection) -> [ConfigurationRevision]? {
        guard let tags = request.fields.ifMatch, tags != "*" else { return nil }
        return try numbers(ifMatch: tags).map { ConfigurationRevision($0) }
    }
}
