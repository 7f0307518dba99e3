import Posix

/// One thing that a route requires of a request. A request misses the route if it fails any of its clauses.
enum RequestClause: Hashable {
    /// The properties of a request that can be chosen independently of each other.
    enum Subject: Hashable {
        case host, path, method, client
        case field(SampleRequest.Field)
    }

    case host(HostPattern)
    case hostExpression(String)
    case path(String, isExact: Bool, isCaseSensitive: Bool)
    case pathExpression(String, isCaseSensitive: Bool)
    case method([String])
    case client([IPNetwork])
    case field(SampleRequest.Field, RouteMatchConditions.ValueTest)

    var subject: Subject {
        switch self {
        case .host, .hostExpression: .host
        case .path, .pathExpression: .path
        case .method: .method
        case .client: .client
        case .field(let field, _): .field(field)
        }
    }
}

extension RouteScope {
    var clauses: [RequestClause] {
        let match: RouteMatchConditions = key.match
        var clauses: [RequestClause] = []
        if key.host != .any { clauses.append(.host(key.host)) }
        if key.isExact || key.path != "/" {
            clauses.append(.path(key.path, isExact: key.isExact, isCaseSensitive: isCaseSensitive))
        }
        if let source = match.path { clauses.append(.pathExpression(source, isCaseSensitive: isCaseSensitive)) }
        if !match.methods.isEmpty { clauses.append(.method(match.methods)) }
        if !match.clients.isEmpty { clauses.append(.client(match.clients)) }
        for header in match.headers {
            if header.testsHost, case .regex(let source) = header.test {
                clauses.append(.hostExpression(source))
            } else {
                clauses.append(.field(.header(header.name.lowercased()), header.test.forSamples))
            }
        }
        clauses += match.query.map { .field(.parameter($0.name), $0.test.forSamples) }
        clauses += match.cookies.map { .field(.cookie($0.name), $0.test.forSamples) }
        return clauses
    }
}
