import Posix

extension AdminAction {
    static func weight(_ request: AdminRequest, _ path: PathParameters) throws(Rejection) -> RouteWeightEdit {
        let document = try document(RouteWeightDocument.self, in: request, form: "{\"weight\": 5}")
        guard RouteWeightEdit.weights.contains(document.weight) else {
            throw refused(
                400, "the weight is out of range",
                "use \(RouteWeightEdit.weights.lowerBound) to \(RouteWeightEdit.weights.upperBound)")
        }
        return RouteWeightEdit(route: path["route"], upstream: path["upstream"], weight: document.weight)
    }

    /// Parses the request to explain from a query such as `?method=GET&url=https://example.org/api&headers=X-Beta:
    /// 1&client=203.0.113.9`.
    static func explainedRequest(_ request: AdminRequest) throws(Rejection) -> RequestToExplain {
        guard let url = request.query["url"] else {
            throw refused(400, "parameter url is missing", "add it, as in ?url=https://example.org/api")
        }
        let client = request.query["client"]
        guard let address = IPAddress(client ?? RequestToExplain.standardClient) else {
            throw refused(400, "parameter client is not an IP address", "write it like 203.0.113.9 or 2001:db8::9")
        }
        let headers = request.query["headers"]?.split(whereSeparator: \.isNewline).map(String.init) ?? []
        return RequestToExplain(
            method: request.query["method"] ?? "GET", url: url, headers: headers, client: address)
    }
}

/// The body of `PUT /v1/routes/{route}/weights/{upstream}`.
package struct RouteWeightDocument: Codable, Sendable, SchemaAnnotated {
    package var weight: Int

    package init(weight: Int) { self.weight = weight }

    static var properties: [String: [String: JSONValue]] {
        [
            "weight": [
                "minimum": .integer(RouteWeightEdit.weights.lowerBound),
                "maximum": .integer(RouteWeightEdit.weights.upperBound),
            ]
        ]
    }
}
