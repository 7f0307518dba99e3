import HTTP
import Posix

extension Route {
    /// The precedence among routes with the same host and path. The highest rank is tried first. More `match`
    /// conditions rank higher, and the kinds of condition break ties.
    package var rank: Int {
        let conditions = match.headers + match.query + match.cookies
        let strength = conditions.reduce(0) { sum, condition in
            switch condition.test {
            case .equal: sum + 4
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

    /// Returns true if the conditions of the two routes prove that no request can match both. Below feature level 3,
    /// nodes refuse routes of equal rank for which this is false.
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

extension RouteMatchConditions {
    fileprivate var matchedMethods: Set<String> { Set(methods + (methods.contains("GET") ? ["HEAD"] : [])) }

    fileprivate static func exclude(
        _ one: [Condition], _ other: [Condition], named name: (String) -> String
    ) -> Bool {
        one.contains { condition in
            other.contains { name($0.name) == name(condition.name) && $0.test.excludes(condition.test) }
        }
    }
}

extension RouteMatchConditions.ValueTest {
    fileprivate func excludes(_ other: RouteMatchConditions.ValueTest) -> Bool {
        switch (self, other) {
        case (.absent, .absent): false
        case (.absent, _), (_, .absent): true
        case (.present, _), (_, .present): false
        case (.equal(let one), .equal(let other)): one != other
        case (.equal(let text), .prefix(let start)), (.prefix(let start), .equal(let text)): !text.hasPrefix(start)
        case (.equal(let text), .regex(let source)), (.regex(let source), .equal(let text)):
            !((try? LinearRegex(source))?.matches(text) ?? true)
        case (.prefix(let one), .prefix(let other)): !one.hasPrefix(other) && !other.hasPrefix(one)
        case (.regex, .regex), (.regex, .prefix), (.prefix, .regex): false
        }
    }
}
