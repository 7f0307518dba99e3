import HTTP
import Model
import Posix

extension ChangeReview {
    /// Judges who may use requests that a route has named before.
    mutating func judgeAccess(_ behavior: Versions<RouteBehavior>, _ subject: String, _ networks: NetworkRuleComparison)
    {
        let auth = behavior.map(\.auth)
        if auth.new.isEmpty, !auth.old.isEmpty {
            harms.append("this removes authentication from \(subject): everybody can use it")
        } else if auth.old.isEmpty, !auth.new.isEmpty {
            harms.append("\(subject) will refuse clients without credentials")
        } else if !auth.removed.isEmpty {
            harms.append("\(subject) will refuse the clients that authenticate with \(listing(auth.removed))")
        }
        let all = behavior.map(\.accessLists)
        for index in 0..<max(all.old.count, all.new.count) {
            let lists = all.map { $0.dropFirst(index).first ?? RouteBehavior.none.accessLists[0] }
            harms += networks.losses(allow: lists.map(\.allow), deny: lists.map(\.deny)).map { "\(subject) \($0)" }
            if !auth.new.isEmpty { judgeList(lists.map(\.consumers), of: "consumers", subject) }
            judgeList(lists.map(\.clientSubjects), of: "client certificates", subject)
        }
    }

    /// `listeners` and `match.clients` can keep a route private without any access rule.
    mutating func judgeReach(_ route: Versions<Route>, _ requests: RouteKey, _ configuration: GatewayConfiguration) {
        let (old, new) = (route.old, route.new)
        guard old.paths == new.paths else { return }
        if !old.listeners.isEmpty, new.listeners.isEmpty,
            configuration.httpListeners.count(where: { $0.redirectTo == nil }) > old.listeners.count
        {
            harms.append("\(requests) will be served on all listeners, instead of only \(listing(old.listeners))")
        }
        if !old.match.clients.isEmpty, new.match.clients.isEmpty { harms.append("\(requests) will match every client") }
    }

    /// Finds protected paths that a further name of a site leaves open, because their routes do not have that name.
    mutating func judgeNewHosts(_ added: [(requests: RouteKey, route: Route)], _ configuration: GatewayConfiguration) {
        for (requests, site) in added.filter({ $0.requests.path == "/" && !$0.requests.isExact }).prefix(Self.maxLines)
        {
            let routes = configuration.routesByFile.first { $0.name == site.part ?? PartName.main }?.routes ?? []
            let ownPaths = Set(routes.lazy.filter { $0.hosts.contains(requests.host) }.flatMap(\.paths))
            for other in routes
            where !other.everyHost && other.priority <= site.priority && !ownPaths.isSuperset(of: other.paths) {
                guard other.hosts.contains(where: { $0 == .any || site.hosts.contains($0) }),
                    Versions(other, site).sharesContent,
                    Versions(other.behavior, site.behavior).losesProtection
                else { continue }
                harms.append(
                    "the access rules of \(listing(other.paths)) will not apply to the new host \(requests.host)")
            }
        }
    }

    /// Finds new routes such as `/admin` that take requests from a protected `/{tenant}/users` in another file. Neither
    /// path encloses the other, so `RouteChange` does not pair them.
    mutating func judgeParameterOverlaps(_ difference: ConfigurationDifference) {
        let takeovers: [RouteChange] = difference.routes.filter { !$0.wasNamed }
        if takeovers.isEmpty { return }
        var candidates: [(route: Route, pattern: PathPattern)] = []
        for route in difference.configurations.old.routes {
            for path in route.paths where path.utf8.contains(UInt8(ascii: "{")) {
                candidates.append((route, PathPattern(path)))
            }
        }
        if candidates.isEmpty { return }
        let maxComparisons: Int = 200_000
        for change in takeovers.prefix(maxComparisons / candidates.count) {
            guard let new = change.new, !new.upstreams.isEmpty || new.files != nil else { continue }
            let requests: RouteKey = change.requests
            let path: PathPattern = requests.pattern
            for (other, pattern) in candidates {
                let isExact: Versions<Bool> = Versions(other.pathType == .exact, requests.isExact)
                guard path.takesRequests(from: pattern, isExact: isExact), !new.excludes(other),
                    new.everyHost || other.hosts.contains(where: { $0 == .any || $0.covers(requests.host) }),
                    new.part != other.part
                else { continue }
                let wasFallback: Bool =
                    change.old?.hosts == [.any] && change.old?.everyHost == false && other.hosts != [.any]
                let formerPaths: [String] = wasFallback ? [] : change.old?.paths ?? []
                if formerPaths.contains(where: { PathPattern($0).takesRequests(from: pattern, isExact: isExact) }) {
                    continue
                }
                guard difference.uncovers(Versions(other, new)) else { continue }
                harms.append(
                    "the new route \(requests) lacks the access rules of \(pattern), and takes requests from it")
                break
            }
        }
    }

    private mutating func judgeList<Entry: Hashable>(_ list: Versions<[Entry]>, of kind: String, _ subject: String) {
        if list.new.isEmpty, !list.old.isEmpty {
            harms.append("\(subject) will no longer be limited to the \(kind) \(listing(list.old))")
        } else if list.old.isEmpty, !list.new.isEmpty {
            harms.append("\(subject) will refuse all \(kind) except \(listing(list.new))")
        } else if !list.removed.isEmpty {
            harms.append("\(subject) will refuse the \(kind) \(listing(list.removed))")
        }
    }

    mutating func judge(_ provider: Versions<AuthProvider>) {
        let subject = "the auth provider \(provider.new.name)"
        effects.append("changes \(subject)")
        let acceptsSameCredentials: Bool
        switch (provider.old.kind, provider.new.kind) {
        case (.jwt(let old), .jwt(let new)): return judge(Versions(old, new), subject)
        case (.oidc(let old), .oidc(let new)):
            judge(Versions(old.idToken, new.idToken), subject)
            if new.allowsAnyUser, !old.allowsAnyUser { harms.append("\(subject) will admit every user of its issuer") }
            judgeLimit(
                "sessionLifetime of \(subject)", Versions(old, new).map { $0.sessionLifetime }, below: .seconds(60))
            acceptsSameCredentials = old.clientID == new.clientID && Set(old.scopes).isSubset(of: new.scopes)
        case (.forward(let old), .forward(let new)):
            judgeLosses(of: subject, ["entries of copyHeaders": !Set(old.copyHeaders).isSubset(of: new.copyHeaders)])
            acceptsSameCredentials = old.path == new.path && [nil, new.groupsHeader].contains(old.groupsHeader)
        case (.key(let old), .key(let new)): acceptsSameCredentials = old.lowercased() == new.lowercased()
        case _: acceptsSameCredentials = false
        }
        if !acceptsSameCredentials {
            harms.append("\(subject) will check credentials differently: its present clients may get 401")
        }
    }

    private mutating func judge(_ tokens: Versions<JWTSettings>, _ subject: String) {
        // Keys in the gateway file change with each rotation.
        let hasInlineKeys = if case .inline = tokens.new.keys { true } else { false }
        if tokens.differ(in: \.issuer) || tokens.differ(in: \.keys) && !hasInlineKeys {
            harms.append("this changes the issuer or the keys of \(subject): present tokens may get 401")
        }
        func replaces(_ name: (JWTSettings) -> String?) -> Bool { name(tokens.old) != nil && tokens.differ(in: name) }
        judgeLosses(
            of: subject,
            [
                "the present consumerClaim": tokens.differ(in: \.consumerClaim),
                "the present groupsClaim": replaces(\.groupsClaim),
                "the present tokenCookie": replaces(\.tokenCookie), "the present tokenQuery": replaces(\.tokenQuery),
                "entries of claimHeaders": tokens.old.headers.contains { !tokens.new.headers.contains($0) },
                "forwardToken": tokens.turnsOff(\.forwardsToken),
            ])
        judgeList(tokens.map(\.algorithms), of: "algorithms", subject)
        judgeList(tokens.map(\.audiences), of: "audiences", subject)
        for claim in Set((tokens.old.conditions + tokens.new.conditions).map(\.claim)).sorted() {
            let values = tokens.map { settings in settings.conditions.filter { $0.claim == claim }.flatMap(\.values) }
            judgeList(values, of: "\(claim) values", subject)
        }
    }

    mutating func judge(_ proxies: Versions<TrustedProxies>) {
        let networks = proxies.map { Array($0.networks) }
        if let wide = networks.added.first(where: \.isVast) {
            harms.append("this trusts \(wide) as proxies: clients there can claim any address")
        } else if !networks.uncovered.isEmpty {
            harms.append(
                "this stops trusting the proxies in \(listing(networks.uncovered)): their clients will share one address"
            )
        } else if !networks.old.isEmpty, proxies.differ(in: \.field) || proxies.differ(in: \.addressHeader) {
            harms.append(
                "this takes client addresses from another header: clients can forge it unless the proxies set it")
        }
    }

    /// Where teams have grants, a further file in their directory must not become trusted unnoticed.
    mutating func judgeNewParts(_ names: [String], _ grants: [PartGrant]) {
        guard !grants.isEmpty else { return }
        for name in Set(names).subtracting(grants.map(\.name) + [PartName.main]).sorted() {
            harms.append("the new part \(name) has no grant, so it can use every host, secret and file")
        }
    }

    mutating func judgeUngrantedChecks(_ difference: ConfigurationDifference) {
        guard let raised = difference.raisedLevel, raised.level == .fifth else { return }
        for upstream in difference.configurations.new.upstreams where upstream.ungrantedCheck != nil {
            harms.append(
                "\(raised.feature) needs feature level 5, which stops the check program of \(upstream.name): "
                    + "add the program to parts[].programs")
        }
    }

    /// An empty list is also how a route drops an inherited one, so only a further one gets a warning.
    mutating func judgeEmptyAllowLists(_ sources: Versions<[String: String]>) {
        for (name, source) in sources.new where source != sources.old[name] {
            let count = Self.countEmptyAllowLists(in: source)
            if count > 0, count > Self.countEmptyAllowLists(in: sources.old[name] ?? "") {
                warnings.append("allow: [] admits every client that deny does not match")
            }
        }
    }

    /// Reads the text, because the parsed file does not tell an empty list from a missing one.
    private static func countEmptyAllowLists(in source: String) -> Int {
        let pattern = Array("allow:[]".utf8)
        var (count, matched) = (0, 0)
        for byte in source.utf8
        where byte > UInt8(ascii: " ") && byte != UInt8(ascii: "\"") && byte != UInt8(ascii: "'") {
            matched = byte == pattern[matched] ? matched + 1 : 0
            if matched == pattern.count { (count, matched) = (count + 1, 0) }
        }
        return count
    }
}

extension PathPattern {
    /// Whether some path matches both patterns, and this one wins it with a literal where `old` has a parameter.
    fileprivate func takesRequests(from old: PathPattern, isExact: Versions<Bool>) -> Bool {
        guard overlaps(old, isExact: isExact, ignoresCase: false) else { return false }
        for pair in zip(prefixSegments, old.prefixSegments) {
            switch pair {
            case (.literal, .parameter): return true
            case (.parameter, .literal): return false
            case (.literal, .literal), (.parameter, .parameter): continue
            }
        }
        return false
    }

    func overlaps(_ old: PathPattern, isExact: Versions<Bool>, ignoresCase: Bool) -> Bool {
        let (own, others) = (prefixSegments, old.prefixSegments)
        if isExact.new && own.count < others.count || isExact.old && others.count < own.count { return false }
        return zip(own, others).allSatisfy { pair in
            switch pair {
            case (.literal(let text), .literal(let other)):
                ignoresCase ? text.lowercased() == other.lowercased() : text == other
            case (.literal(let text), .parameter(_, let regex)), (.parameter(_, let regex), .literal(let text)):
                regex.flatMap { try? LinearRegex($0) }?.matches(text) != false
            case (.parameter, .parameter): true
            }
        }
    }
}
