import Posix

/// The conditions, beyond host and path, that a request must meet to match a route.
package struct RouteMatchConditions: Hashable, Sendable {
    package struct Condition: Hashable, Sendable {
        /// The name of a header (case-insensitive), a query parameter or a cookie.
        package var name: String
        package var test: ValueTest

        package init(name: String, test: ValueTest) {
            self.name = name
            self.test = test
        }
    }

    /// A test on the value of a header, query parameter or cookie. Only the first value of a name is tested.
    package enum ValueTest: Hashable, Sendable {
        case equal(String)
        case present
        case absent
        case prefix(String)
        /// The regular expression must match the whole value.
        case regex(String)
    }

    /// The methods that match. An empty list matches all methods, and `GET` also matches `HEAD`.
    package var methods: [String]
    package var headers: [Condition]
    package var query: [Condition]
    /// A regular expression that must match the whole normalized path.
    package var path: String?
    package var cookies: [Condition]
    /// The client networks that match. An empty list matches all clients.
    package var clients: [IPNetwork]

    package init(
        methods: [String] = [], headers: [Condition] = [], query: [Condition] = [], path: String? = nil,
        cookies: [Condition] = [], clients: [IPNetwork] = []
    ) {
        self.cookies = cookies
        self.clients = clients
        self.methods = methods
        self.headers = headers
        self.query = query
        self.path = path
    }

    package static let all = RouteMatchConditions()
}

extension RouteMatchConditions: CustomStringConvertible {
    package var description: String {
        var parts = methods.isEmpty ? [] : [methods.joined(separator: ",")]
        if let path { parts.append("~\(path)") }
        parts += headers.map { "\($0.name)\($0.test)" }
        parts += query.map { "?\($0.name)\($0.test)" }
        parts += cookies.map { "cookie:\($0.name)\($0.test)" }
        if !clients.isEmpty { parts.append("from:" + clients.map(\.description).joined(separator: ",")) }
        return parts.joined(separator: " ")
    }
}

extension RouteMatchConditions.ValueTest: CustomStringConvertible {
    package var description: String {
        switch self {
        case .equal(let text): "=\(text)"
        case .present: ""
        case .absent: "!"
        case .prefix(let text): "=\(text)*"
        case .regex(let text): "~\(text)"
        }
    }
}
