import Model

extension AdminHandler {
    func listRequests(
        _ parameters: [String: String], for principal: AdminPrincipal,
        _ respond: @escaping @Sendable (AdminResponse) -> Void
    ) {
        let query: RequestQuery
        do throws(RequestQueryError) {
            query = try RequestQuery(parameters, parts: principal.grant.parts)
        } catch {
            return respond(.problem(400, "invalid parameter \(error.parameter)", hint: error.hint))
        }
        // A query string can hold a credential under a name that nobody recognizes.
        if query.includesQueries, !principal.grant.role.includes(.configure) {
            return respond(.problem(403, "query strings need the role configure", hint: "ask without them"))
        }
        services.requests(query) { respond(Self.response($0) { .json($0) }) }
    }
}

extension OpenAPIOperation {
    static var requests: OpenAPIOperation {
        let text: JSONValue = ["type": "string", "minLength": 1, "maxLength": .integer(RequestFilter.maxValueBytes)]
        let flag: JSONValue = ["type": "string", "enum": ["", "true", "false"]]
        let status = "([1-9][0-9]{2}|[1-5][xX]{2})"
        let statuses: JSONValue = ["type": "string", "pattern": .string("^\(status)(,\(status))*$")]
        let client: JSONValue = ["type": "string", "examples": ["203.0.113.9", "10.0.0.0/8"]]
        let limit: JSONValue = [
            "type": "integer", "minimum": 1, "maximum": .integer(RequestQuery.limitRange.upperBound),
        ]
        let cursor: JSONValue = ["type": "string", "examples": ["1.42,2.7"]]
        let reasons = RequestFilter.reasons.map(JSONValue.string)
        let parameters: [Parameter] = [
            .query("status", "Status codes or classes, such as 429,5xx.", statuses),
            .query("route", "A route's name, or else its host and path.", text),
            .query("upstream", "The name of an upstream.", text), .query("consumer", "The name of a consumer.", text),
            .query("client", "The client's address, or a network.", client),
            .query("reason", "The reason for a failure.", ["type": "string", "enum": .array(reasons)]),
            .query("id", "The start of a request ID or trace ID.", text),
            .query("limit", "How many of the newest requests to return. The default is 100.", limit),
            .query("queries", "Include query strings. This needs the role configure.", flag),
            .query("follow", "Have the nodes record matching successful requests too, for the next 5 seconds.", flag),
            .query("after", "The cursor of the previous response. Only newer requests are returned.", cursor),
        ]
        return OpenAPIOperation(
            tag: .routes, summary: "The recent failed requests of all nodes, or all requests for a follower.",
            parameters: parameters, response: .document(RequestsDocument.self))
    }
}
