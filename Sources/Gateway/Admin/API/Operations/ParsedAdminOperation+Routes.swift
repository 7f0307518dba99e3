import Configuration
import Model
import Posix

extension ParsedAdminOperation {
    static func weight(_ request: AdminRequest, _ path: PathParameters) throws(Rejection) -> RouteWeightEdit {
        let document = try decodeBody(RouteWeightDocument.self, in: request, example: "{\"weight\": 5}")
        guard RouteWeightEdit.weightRange.contains(document.weight) else {
            throw rejection(
                400, "the weight is out of range",
                "use \(RouteWeightEdit.weightRange.lowerBound) to \(RouteWeightEdit.weightRange.upperBound)")
        }
        return RouteWeightEdit(route: path["route"], upstream: path["upstream"], weight: document.weight)
    }

    /// Parses the request to explain from a query such as `?method=GET&url=https://example.org/api&headers=X-Beta:
    /// 1&client=203.0.113.9`.
    static func explainedRequest(_ request: AdminRequest) throws(Rejection) -> RequestToExplain {
        guard let url = request.query["url"] else {
            throw rejection(400, "parameter url is missing", "add it, as in ?url=https://example.org/api")
        }
        let client = request.query["client"]
        guard let address = IPAddress(client ?? RequestToExplain.defaultClient) else {
            throw rejection(400, "parameter client is not an IP address", "write it like 203.0.113.9 or 2001:db8::9")
        }
        let headers = request.query["headers"]?.split(whereSeparator: \.isNewline).map(String.init) ?? []
        var explained: RequestToExplain = RequestToExplain(
            method: request.query["method"] ?? "GET", url: url, headers: headers, client: address)
        explained.identity = try assumedIdentity(request)
        return explained
    }

    private static func assumedIdentity(_ request: AdminRequest) throws(Rejection) -> AssumedIdentity? {
        let claims: JSONValue? = request.query["claims"].flatMap(AssumedIdentity.claims(parsing:))
        if request.query["claims"] != nil, claims == nil {
            throw rejection(400, "parameter claims is not a JSON object", "write it like {\"scope\": \"read\"}")
        }
        let groups: [String]? = request.query["groups"]?.split(whereSeparator: \.isNewline).map(String.init)
        return AssumedIdentity(consumer: request.query["consumer"], groups: groups, claims: claims)
    }
}

/// The body of `PUT /v1/routes/{route}/weights/{upstream}`.
package struct RouteWeightDocument: Codable, Sendable, JSONSchemaAnnotated {
    package var weight: Int

    package init(weight: Int) { self.weight = weight }

    static var properties: [String: [String: JSONValue]] {
        [
            "weight": [
                "minimum": .integer(RouteWeightEdit.weightRange.lowerBound),
                "maximum": .integer(RouteWeightEdit.weightRange.upperBound),
            ]
        ]
    }
}
