/// The conditions, beyond host and path, that a request must meet to match a route.
package struct RouteMatchConditions: Hashable, Sendable {
    package struct Condition: Hashable, Sendable {
        /// The name of a header (case-insensitive) or of a query parameter.
        package var name: String
        package var test: ValueTest

        package init(name: String, test: ValueTest) {
            self.name = name
            self.test = test
        }
    }

    /// A test on the value of a header or query parameter. If the name occurs several times, the first value is tested.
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

    package init(methods: [String] = [], headers: [Condition] = [], query: [Condition] = [], path: String? = nil) {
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
