import HTTP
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

        package var testsHost: Bool { name.lowercased() == "host" }
    }

    /// A test on the value of a header, query parameter or cookie. Only the first value of a name is tested.
    package enum ValueTest: Hashable, Sendable {
        case equal(String)
        /// Like `equal`, but confidential. No value matches while the secret is unavailable.
        case secret(SecretText)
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

    fileprivate var matchedMethods: Set<String> { Set(methods + (methods.contains("GET") ? ["HEAD"] : [])) }

    fileprivate static func exclude(
        _ one: [Condition], _ other: [Condition], named name: (String) -> String
    ) -> Bool {
        one.contains { condition in
            other.contains { name($0.name) == name(condition.name) && $0.test.excludes(condition.test) }
        }
    }
}

extension RouteMatchConditions: CustomStringConvertible {
    package var description: String {
        var parts = methods.isEmpty ? [] : [methods.joined(separator: ",")]
        if let path { parts.append("~\(path)") }
        parts += headers.map(\.description)
        parts += query.map { "?\($0)" }
        parts += cookies.map { "cookie:\($0)" }
        if !clients.isEmpty { parts.append("from:" + clients.map(\.description).joined(separator: ",")) }
        return parts.joined(separator: " ")
    }
}

extension RouteMatchConditions.Condition: CustomStringConvertible {
    /// The text appears in metrics, in logs and to the role `read`, so it masks what may be a credential.
    package var description: String {
        func shown(_ text: String) -> String {
            CredentialMask.suggestsCredential(name) ? CredentialMask.masked(text) : text
        }
        return switch test {
        case .equal(let text): "\(name)=\(shown(text))"
        case .secret(let text): "\(name)=\(text)"
        case .present: name
        case .absent: "\(name)!"
        case .prefix(let text): "\(name)=\(shown(text))*"
        case .regex(let text): "\(name)~\(shown(text))"
        }
    }
}

extension Route {
    /// The precedence among routes with the same host and path. The highest rank is tried first. More `match`
    /// conditions rank higher, and the kinds of condition break ties.
    package var rank: Int {
        let conditions = match.headers + match.query + match.cookies
        let strength = conditions.reduce(0) { sum, condition in
            switch condition.test {
            case .equal, .secret: sum + 4
            case .prefix: sum + 3
            case .regex: sum + 2
            case .present, .absent: sum + 1
            }
        }
        let hasPath = match.path == nil ? 0 : 1
        let hasMethods = match.methods.isEmpty ? 0 : 1
        let hasListeners = listeners.isEmpty ? 0 : 1
        let widestNetwork = match.clients.map(\.prefixLength).min()
        let count = conditions.count + hasPath + hasMethods + hasListeners + (widestNetwork == nil ? 0 : 1)
        let digits = [
            hasPath, hasMethods, match.headers.count, match.query.count, match.cookies.count, strength,
            Int(widestNetwork ?? 0),
        ]
        return digits.reduce(count) { $0 << 8 | $1 }
    }

    /// Returns true if the conditions of the two routes prove that no request can match both.
    package func excludes(_ other: Route) -> Bool {
        if !listeners.isEmpty, !other.listeners.isEmpty, Set(listeners).isDisjoint(with: other.listeners) {
            return true
        }
        let (own, others) = (match.matchedMethods, other.match.matchedMethods)
        if !own.isEmpty, !others.isEmpty, own.isDisjoint(with: others) { return true }
        return RouteMatchConditions.exclude(match.headers, other.match.headers) { $0.lowercased() }
            || RouteMatchConditions.exclude(match.query, other.match.query) { $0 }
    }
}

extension RouteMatchConditions.ValueTest {
    fileprivate func excludes(_ other: RouteMatchConditions.ValueTest) -> Bool {
        switch (self, other) {
        case (.absent, .absent): false
        case (.absent, _), (_, .absent): true
        case (.present, _), (_, .present), (.secret, _), (_, .secret): false
        case (.equal(let one), .equal(let other)): one != other
        case (.equal(let text), .prefix(let start)), (.prefix(let start), .equal(let text)): !text.hasPrefix(start)
        case (.equal(let text), .regex(let source)), (.regex(let source), .equal(let text)):
            !((try? LinearRegex(source))?.matches(text) ?? true)
        case (.prefix(let one), .prefix(let other)): !one.hasPrefix(other) && !other.hasPrefix(one)
        case (.regex, .regex), (.regex, .prefix), (.prefix, .regex): false
        }
    }
}
