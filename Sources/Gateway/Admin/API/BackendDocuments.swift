/// The body of `PUT /v1/backends/{upstream}/{address}`, and its answer.
package struct BackendModeDocument: Codable, Sendable {
    package var mode: BackendMode

    package init(mode: BackendMode) { self.mode = mode }
}

/// The body of `PUT /v1/upstreams/{upstream}/backends/{address}`.
package struct BackendWeightDocument: Codable, Sendable, DescribedDocument {
    /// As it is, or 1 for a new backend, unless given.
    package var weight: Int?

    package init(weight: Int?) { self.weight = weight }

    static var properties: [String: [String: JSONValue]] {
        [
            "weight": [
                "minimum": .integer(BackendEdit.weights.lowerBound),
                "maximum": .integer(BackendEdit.weights.upperBound),
            ]
        ]
    }
}

/// The answer of `GET /v1/backends` and `GET /v1/upstreams`.
package struct BackendsDocument: Codable, Sendable {
    package var upstreams: [StatusDocument.Upstream]

    package init(upstreams: [StatusDocument.Upstream]) { self.upstreams = upstreams }
}
