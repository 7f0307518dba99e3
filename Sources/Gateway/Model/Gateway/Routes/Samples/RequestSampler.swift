import HTTP
import Posix

/// Makes requests that match given routes. It knows what a route matches, but nothing about which route wins.
package final class RequestSampler {
    /// The texts that reach the router as they are.
    private struct Syntax {
        let form: String
        let alphabet: TextSearch.Alphabet

        static let host: Syntax = Syntax(
            form: "[a-z0-9_]+([.-][a-z0-9_]+)*", alphabet: TextSearch.Alphabet { byte in byte > 0x20 && byte < 0x7f })
        static let path: Syntax = Syntax(
            form: "/|(/([^/.]|[.][^/.]|[.][.][^/])[^/]*)+/?",
            alphabet: TextSearch.Alphabet { byte in
                let path: String = "/a\(Unicode.Scalar(byte))20"
                return byte > 0x20 && byte < 0x7f && !"?#\\".utf8.contains(byte)
                    && PathNormalizer.normalizedForm(of: path).elementsEqual(path.utf8)
            })
        static let value: Syntax = Syntax(
            form: "([^ ](.*[^ ])?)?", alphabet: TextSearch.Alphabet { byte in byte >= 0x20 && byte != 0x7f })
    }

    /// The last one stands for any method that no route names.
    private static let methods: [String] = ["GET", "POST", "PUT", "DELETE", "PATCH", "OPTIONS", "HEAD", "UNLISTED"]

    package let budget: WorkBudget
    private var expressions: [String: TextPattern.Expression] = [:]

    package init(within budget: WorkBudget) { self.budget = budget }

    /// Passes requests that match all `scopes` to `route`, which returns the scopes that decide them. If one of those is a
    /// rival, further requests avoid it in each possible way.
    package func search(within scopes: [RouteScope], _ route: (SampleRequest) -> [RouteScope]) {
        let met: [RequestClause] = scopes.flatMap(\.clauses)
        var first: SampleRequest = SampleRequest()
        var subjects: Set<RequestClause.Subject> = []
        for clause in met where subjects.insert(clause.subject).inserted {
            guard choose(clause.subject, of: &first, meeting: met, failing: []) else { return }
        }
        var pending: [(request: SampleRequest, failed: [RequestClause])] = [(first, [])]
        var tried: Set<Set<RequestClause>> = []
        while let (request, failed) = pending.popLast(), budget.spend(1) {
            for clause in route(request).filter({ winner in !scopes.contains(winner) }).flatMap(\.clauses) {
                guard !met.contains(clause), !failed.contains(clause), tried.insert(Set(failed + [clause])).inserted
                else { continue }
                var next: SampleRequest = request
                if choose(clause.subject, of: &next, meeting: met, failing: failed + [clause]) {
                    pending.append((next, failed + [clause]))
                }
            }
        }
    }

    package func request(_ request: SampleRequest, isWithin scope: RouteScope) -> Bool {
        budget.spend(1) && scope.clauses.allSatisfy { clause in self.request(request, meets: clause) }
    }

    private func request(_ request: SampleRequest, meets clause: RequestClause) -> Bool {
        switch clause {
        case .host(let host): host.includes(.exact(request.host))
        case .hostExpression: pattern(of: clause).accepts(request.host.utf8)
        case .path, .pathExpression: pattern(of: clause).accepts(request.path.utf8)
        case .method(let methods): RouteMatchConditions.admits(request.method, methods)
        case .client(let networks): networks.contains { network in network.contains(request.client) }
        case .field(let field, let test):
            request.fields[field].map { value in test != .absent && pattern(of: clause).accepts(value.utf8) }
                ?? (test == .absent)
        }
    }

    /// Returns false if the clauses about the subject contradict each other.
    private func choose(
        _ subject: RequestClause.Subject, of request: inout SampleRequest, meeting allMet: [RequestClause],
        failing allFailed: [RequestClause]
    ) -> Bool {
        let met: [RequestClause] = allMet.filter { clause in clause.subject == subject }
        let failed: [RequestClause] = allFailed.filter { clause in clause.subject == subject }
        func set<Value>(_ property: WritableKeyPath<SampleRequest, Value>, toOneOf values: [Value]) -> Bool {
            budget.spend(values.count)
                && values.contains { value in
                    request[keyPath: property] = value
                    return met.allSatisfy { clause in self.request(request, meets: clause) }
                        && !failed.contains { clause in self.request(request, meets: clause) }
                }
        }
        switch subject {
        case .host:
            guard let name = met.lazy.compactMap(\.hostName).first ?? text(.host, meeting: met, failing: failed)
            else { return false }
            return set(\.host, toOneOf: [name])
        case .path:
            guard let path = text(.path, meeting: met, failing: failed) else { return false }
            request.path = path
            return true
        case .method: return set(\.method, toOneOf: Self.methods + met.flatMap(\.methods))
        case .client: return set(\.client, toOneOf: IPAddress.representatives(of: (met + failed).flatMap(\.networks)))
        case .field(let field):
            let absence: RequestClause = .field(field, .absent)
            if met.allSatisfy({ clause in clause == absence }), !failed.contains(absence) {
                request.fields[field] = nil
                return true
            }
            if met.contains(absence) { return false }
            request.fields[field] = text(.value, meeting: met, failing: failed.filter { clause in clause != absence })
            return request.fields[field] != nil
        }
    }

    private func text(_ syntax: Syntax, meeting met: [RequestClause], failing failed: [RequestClause]) -> String? {
        let required: [TextPattern] = met.map(pattern) + [TextPattern(pieces: [.expression(expression(syntax.form))])]
        let search: TextSearch = TextSearch(
            matching: required, avoiding: failed.map(pattern), in: syntax.alphabet)
        return search.text(within: budget)
    }

    private func pattern(of clause: RequestClause) -> TextPattern {
        switch clause {
        case .host(.exact(let text)), .field(_, .equal(let text)): TextPattern(text)
        case .field(_, .prefix(let text)): TextPattern(text, rest: .anything)
        case .host(.wildcard(let suffix)):
            TextPattern(pieces: [
                .expression(expression(".+[.]" + suffix.split(separator: ".").joined(separator: "[.]")))
            ])
        case .hostExpression(let source), .field(_, .regex(let source)):
            TextPattern(pieces: [.expression(expression(source))])
        case .pathExpression(let source, let isCaseSensitive):
            TextPattern(pieces: [.expression(expression(source))], ignoresCase: !isCaseSensitive)
        case .path(let path, let isExact, let isCaseSensitive):
            TextPattern(
                pieces: pieces(of: PathPattern(path), isExact: isExact), rest: isExact ? .nothing : .segments,
                ignoresCase: !isCaseSensitive)
        case .host(.any), .field, .method, .client: TextPattern("", rest: .anything)
        }
    }

    private func pieces(of path: PathPattern, isExact: Bool) -> [TextPattern.Piece] {
        (isExact ? path.segments[...] : path.prefixSegments).flatMap { segment -> [TextPattern.Piece] in
            if let label = segment.label { return [.literal([.slash] + label)] }
            return [.literal([.slash]), .segment(expression(segment.regex ?? ".+"))]
        }
    }

    private func expression(_ source: String) -> TextPattern.Expression {
        if let known = expressions[source] { return known }
        guard let regex = try? LinearRegex(source) else {
            // Only a wildcard with a very long domain is no valid expression, and then nothing is known about its requests.
            budget.exhaust()
            return expression(".+")
        }
        let compiled: TextPattern.Expression = TextPattern.Expression(regex)
        expressions[source] = compiled
        return compiled
    }
}

extension RequestClause {
    fileprivate var hostName: String? { if case .host(.exact(let name)) = self { name } else { nil } }
    fileprivate var methods: [String] { if case .method(let methods) = self { methods } else { [] } }
    fileprivate var networks: [IPNetwork] { if case .client(let networks) = self { networks } else { [] } }
}
