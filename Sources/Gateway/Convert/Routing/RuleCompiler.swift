import Posix

/// A rule of the original. Rules run in order until one responds or chooses a backend.
struct Rule {
    enum Effect {
        case edit((inout Action) -> Void)
        case finish((inout Action) -> Void)
        /// The given rules run instead of the remaining ones.
        case jump([Rule])

        static func finish(with settings: Members) -> Effect { .finish { $0.settings += settings } }
        static func respond(_ status: Int) -> Effect { .finish(with: ["respond": ["status": .number(status)]]) }
    }

    let source: Directive
    let condition: Condition
    let effect: Effect

    init(_ source: Directive, if condition: Condition = .always, _ effect: Effect) {
        (self.source, self.condition, self.effect) = (source, condition, effect)
    }
}

struct Route {
    var match: Match
    var action: Action
    let source: Directive
}

/// Turns rules into routes, of which the first that matches wins.
///
/// It builds a decision tree, and lists the routes of each test's true branch before those of its false branch. The true
/// branch ends in a catch-all route, so the false branch needs no negation, which routes lack.
struct RuleCompiler {
    private enum Verdict {
        case decided(Bool)
        case open(Test, Match?)
    }

    private typealias Branch = (test: Test, routes: [Route], before: Match, source: Directive)

    private var failedTests: Set<Test> = []
    private var remainingTests = 3_000_000
    private var remainingBranches: Int

    /// Rules can multiply each other's routes, so their number is limited in proportion to the input.
    init(lines: Int) { remainingBranches = min(1000 + 3 * lines, 40_000) }

    /// The last rule must finish every request.
    mutating func routes(for rules: [Rule], in match: Match) -> [Route] {
        routes(rules[...], match, Action(), depth: 0, cause: nil)
    }

    func holds(_ condition: Condition, in match: Match) -> Bool {
        var copy = self
        return if case .decided(true) = copy.evaluate(condition, in: match) { true } else { false }
    }

    private mutating func routes(
        _ rules: ArraySlice<Rule>, _ match: Match, _ action: Action, depth: Int, cause: Directive?
    ) -> [Route] {
        var (rules, match, action, cause) = (rules, match, action, cause)
        var branches: [Branch] = []
        defer { for branch in branches { failedTests.remove(branch.test) } }
        while let rule = rules.first {
            if action != Action() { refuseStaleTests(of: rule, after: action, on: match.listeners) }
            switch evaluate(rule.condition, in: match) {
            case .open(let test, let narrowed?) where depth < 48 && remainingTests > 0 && remainingBranches > 0:
                remainingBranches -= 1
                branches.append(
                    (
                        test,
                        routes(
                            rules, narrowed, action, depth: depth + 1,
                            cause: test.isAboutListeners ? cause : rule.source),
                        match, rule.source
                    ))
                failedTests.insert(test)
                if case .listeners(let names) = test { match.listeners.subtract(names) }
                continue
            case .open(_, let narrowed):
                let problem =
                    narrowed == nil ? "would need two tests of one path, header or password" : "gives too many routes"
                rule.source.fail("together with the rules before it, it \(problem); write its routes by hand")
            case .decided(false): break
            case .decided(true):
                switch rule.effect {
                case .edit(let edit): edit(&action)
                case .jump(let next):
                    (rules, cause) = (next[...], rule.condition.tests.isEmpty ? cause ?? rule.source : rule.source)
                    continue
                case .finish(let finish):
                    finish(&action)
                    if let group = match.group { action.requirePassword(of: group) }
                    match.group = nil
                    let source = action.settings["upstream"] == nil ? rule.source : cause ?? rule.source
                    return joined(branches, Route(match: match, action: action, source: source))
                }
            }
            rules.removeFirst()
        }
        preconditionFailure("the last rule finishes every request")
    }

    /// A route sees the request as the client sent it, whereas a rule sees the changes of earlier rules.
    private func refuseStaleTests(of rule: Rule, after action: Action, on listeners: Set<String>) {
        let isStale = rule.condition.tests.contains { test in
            switch test {
            case .path, .pathPattern: action.pathChange != nil
            case .hosts: action.settings["rewrite", "host"] != nil
            case .field(let field, _): action.requestHeaders.contains(field.kind == .cookies ? "cookie" : field.name)
            case .listeners, .methods, .clients, .group: false
            }
        }
        // No change of the request makes a rule for other listeners apply.
        if isStale, !RuleCompiler(lines: 0).holds(.not(rule.condition), in: Match(listeners: listeners)) {
            rule.source.fail("it tests what an earlier rule has changed; write its routes by hand")
        }
    }

    private mutating func evaluate(_ condition: Condition, in match: Match) -> Verdict {
        switch condition {
        case .test(let test):
            remainingTests -= 1
            guard remainingTests > 0 else { return .open(test, match) }
            if failedTests.contains(test) { return .decided(false) }
            return switch match.narrowed(by: test) {
            case .always: .decided(true)
            case .never: .decided(false)
            case .to(let narrowed): .open(test, narrowed)
            case .inexpressible: .open(test, nil)
            }
        case .not(let inner):
            let verdict = evaluate(inner, in: match)
            return if case .decided(let holds) = verdict { .decided(!holds) } else { verdict }
        case .all(let parts), .any(let parts):
            let decisive = if case .any = condition { true } else { false }
            var first: (test: Test, match: Match?)?
            for part in parts {
                switch evaluate(part, in: match) {
                case .decided(let holds): if holds == decisive { return .decided(decisive) }
                case .open(let test, let narrowed): if test.rank < first?.test.rank ?? .max { first = (test, narrowed) }
                }
            }
            return first.map { .open($0.test, $0.match) } ?? .decided(!decisive)
        }
    }

    private func joined(_ branches: [Branch], _ last: Route) -> [Route] {
        var reversed = [last]
        for branch in branches.reversed() {
            if case .group = branch.test {
                // `auth` refuses clients without the password, so it fits only where the original refuses them too.
                if !reversed.allSatisfy(\.action.refuses) {
                    branch.source.fail("clients without this password are served too; give them a route of their own")
                }
                reversed = branch.routes.reversed()
            } else if let merged = Self.withAccessList(branch, others: reversed.reversed()) {
                reversed = merged.reversed()
            } else {
                reversed += branch.routes.reversed()
            }
        }
        return reversed.reversed()
    }

    /// Expresses a test of the client's address as `allow` or `deny`, where that gives fewer routes.
    private static func withAccessList(_ branch: Branch, others: ReversedCollection<[Route]>) -> [Route]? {
        guard case .clients(let networks) = branch.test, branch.before.clients == nil, let other = others.first else {
            return nil
        }
        var passing = branch.routes
        guard passing.allSatisfy({ $0.action.access.count == 0 && $0.match.clients == passing[0].match.clients }) else {
            return nil
        }
        for index in passing.indices { passing[index].match.clients = nil }
        if others.count == 1, other.action.isForbidden {
            for index in passing.indices where !passing[index].action.isForbidden {
                passing[index].action.access = AccessList(only: networks)
            }
            return passing
        }
        guard others.count == 1, passing.count == 1,
            other.action.access.count + networks.count <= AccessList.maxNetworks - IPNetwork.everyone.count
        else { return nil }
        var merged = other
        passing[0].action.access = other.action.access
        guard passing[0].action.isForbidden || passing[0].action == other.action else { return nil }
        merged.action.access.prepend(networks, allows: !passing[0].action.isForbidden)
        return [merged]
    }
}
