import HTTP
import Posix

/// A hypothetical request that a user passes to `gwnode explain` to see how the gateway would route and handle it.
package struct RequestToExplain: Equatable, Sendable {
    package var method: String
    /// The absolute URL, including scheme and host.
    package var url: String
    /// Complete header lines, such as `X-Beta: 1`.
    package var headers: [String]
    package var client: IPAddress
    /// Takes the place of any credentials in the headers.
    package var identity: AssumedIdentity?
    /// The names in the client's certificate, which the listener trusts.
    package var certificate: SubjectPattern?
    /// Whether what cannot be verified counts in the client's favour: signatures, passwords, sessions, the verdict of a
    /// forward-auth server and an omitted certificate. If false, only `identity` and `certificate` admit the client.
    package var assumesValidCredentials: Bool = true

    package init(method: String, url: String, headers: [String], client: IPAddress) {
        self.method = method
        self.url = url
        self.headers = headers
        self.client = client
    }

    /// The client address that `gwnode explain` assumes if the user gives none. It is from a range reserved for
    /// documentation (RFC 5737).
    package static let defaultClient = "192.0.2.1"
}

/// The response body of `GET /v1/explain`, which describes how the gateway would route and handle a hypothetical
/// request.
package struct ExplanationDocument: Codable, Sendable {
    /// The decision that one processing step, such as routing, would make about the request that is being explained.
    package struct Step: Codable, Sendable {
        package var step: String
        package var decision: String

        package init(step: String, decision: String) {
            self.step = step
            self.decision = decision
        }
    }

    /// The label of the matching route. It is absent if no route matches.
    package var route: String?
    /// The part that defines the matching route. It is absent for the main file.
    package var part: String?
    /// The zero-based index of the matching route in its file.
    package var index: Int?
    /// The gateway's processing steps for the explained request, in the order in which the request would pass through
    /// them.
    package var steps: [Step] = []
    /// The status with which the gateway would respond itself. It is absent if the request would go to a backend.
    package var status: Int?
    package var upstream: String?
    /// The addresses of the backends that could receive the request now.
    package var backends: [String]?
    /// The lines of the request head that a backend would receive.
    package var head: [String]?

    package init() {}
}

/// The reason why a `RequestToExplain` does not form a valid request.
package enum RequestToExplainError: Error, Equatable, CustomStringConvertible {
    case invalidURL(String)
    case invalidRequest(HTTPError)

    package var description: String {
        switch self {
        case .invalidURL(let text): "\(text) is not a URL such as https://example.org/api"
        case .invalidRequest(let error): "the gateway would reject this request: \(error.reason)"
        }
    }
}
