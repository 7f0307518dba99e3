import Posix

/// A request that somebody wants to know about.
package struct ExplainedRequest: Equatable, Sendable {
    package var method: String
    /// With scheme and host.
    package var url: String
    /// Whole lines.
    package var headers: [String]
    package var client: IPAddress

    package init(method: String, url: String, headers: [String], client: IPAddress) {
        self.method = method
        self.url = url
        self.headers = headers
        self.client = client
    }

    /// Of the addresses for documentation.
    package static let standardClient = "192.0.2.1"
}

/// The answer of `GET /v1/explain`.
package struct ExplanationDocument: Codable, Sendable {
    /// What one step of a request decides.
    package struct Step: Codable, Sendable {
        package var step: String
        package var decision: String
    }

    /// Absent when no route takes the request.
    package var route: String?
    /// Its place in the gateway file, from 0.
    package var index: Int?
    /// In the order in which a request takes them.
    package var steps: [Step] = []
    /// What the gateway answers by itself; absent when a backend is to answer.
    package var status: Int?
    package var upstream: String?
    /// Those that could get the request now.
    package var backends: [String]?
    /// The head that they would get, line by line.
    package var head: [String]?
}
