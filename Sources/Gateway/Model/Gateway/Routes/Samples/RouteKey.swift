import HTTP
import Posix

/// One host and path of a route, with its conditions. The names of path parameters make no difference.
package struct RouteKey: Hashable, Sendable, CustomStringConvertible {
    package var host: HostPattern
    package var path: String
    package var isExact: Bool
    package var match: RouteMatchConditions

    package init(host: HostPattern, path: String, isExact: Bool = false, match: RouteMatchConditions = .all) {
        self.host = host
        self.path = path.utf8.contains(UInt8(ascii: "{")) ? Self.withoutParameterNames(path) : path
        self.isExact = isExact
        self.match = match
    }

    package var description: String {
        (host == .any ? path : "\(host)\(path)") + (match == .all ? "" : " (\(match))")
    }

    /// The number of segments in the path.
    package var depth: Int { PathPattern(path).prefixSegments.count }

    /// Returns the part of a matching request's path that the key's own path stands for.
    package func prefix(of request: SampleRequest) -> String {
        request.path.split(separator: "/").prefix(depth).map { segment in "/\(segment)" }.joined()
    }

    /// Describes the requests that two keys share, given that there are some. It is one of the two if the other adds nothing.
    package func intersection(_ other: RouteKey) -> RouteKey {
        var shared: RouteKey = self
        if host.includes(other.host) { shared.host = other.host }
        if path != other.path { shared.path = PathPattern(path).narrowed(by: PathPattern(other.path)).description }
        shared.isExact = isExact || other.isExact
        if match != other.match { shared.match = match.narrowed(by: other.match) }
        return shared
    }

    private static func withoutParameterNames(_ path: String) -> String {
        var pattern: PathPattern = PathPattern(path)
        for case (let index, .parameter(_, let regex)) in pattern.segments.enumerated() {
            pattern.segments[index] = .parameter(name: "*", regex: regex)
        }
        return pattern.description
    }
}

/// All that decides whether one host and path of a route match a request, apart from the listener.
package struct RouteScope: Hashable, Sendable {
    package var key: RouteKey
    package var isCaseSensitive: Bool
}

extension Route {
    package var scopes: [RouteScope] {
        hosts.flatMap { host in paths.map { path in scope(host: host, path: path) } }
    }

    func scope(host: HostPattern, path: String) -> RouteScope {
        let key: RouteKey = RouteKey(host: host, path: path, isExact: pathType == .exact, match: match)
        return RouteScope(key: key, isCaseSensitive: isCaseSensitive)
    }
}

extension PathPattern {
    fileprivate func narrowed(by other: PathPattern) -> PathPattern {
        var result: PathPattern = other.prefixSegments.count > prefixSegments.count ? other : self
        for (index, (own, others)) in zip(prefixSegments, other.prefixSegments).enumerated() {
            let isWider: Bool = own.parameterName != nil && (others.parameterName == nil || own.regex == nil)
            result.segments[index] = isWider ? others : own
        }
        return result
    }
}

extension RouteMatchConditions {
    fileprivate func narrowed(by other: RouteMatchConditions) -> RouteMatchConditions {
        func both(_ own: [Condition], _ others: [Condition]) -> [Condition] {
            own.allSatisfy(others.contains) ? others : own + others.filter { condition in !own.contains(condition) }
        }
        func narrower<Value>(_ own: [Value], _ others: [Value], isIn: (Value, [Value]) -> Bool) -> [Value] {
            if own.isEmpty || others.isEmpty { return own + others }
            if others.allSatisfy({ value in isIn(value, own) }) { return others }
            let shared: [Value] = own.filter { value in isIn(value, others) }
            return shared.isEmpty ? others.filter { value in isIn(value, own) } : shared
        }
        return RouteMatchConditions(
            methods: narrower(methods, other.methods) { method, list in Self.admits(method, list) },
            headers: both(headers, other.headers), query: both(query, other.query), path: path ?? other.path,
            cookies: both(cookies, other.cookies),
            clients: narrower(clients, other.clients) { network, list in list.contains { $0.encloses(network) } })
    }

    static func admits(_ method: String, _ methods: [String]) -> Bool {
        methods.contains(method) || method == "HEAD" && methods.contains("GET")
    }
}
