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
        let sites = added.filter { !$0.requests.isExact && ($0.requests.path == "/" || $0.route.hosts.count > 1) }
        if sites.isEmpty { return }
        let routes: [Route] = configuration.routesByFile.flatMap(\.routes)
        let rules: [Route] = routes.filter { $0.isProtected && !$0.everyHost }
        let shared: [Route] = routes.filter { $0.hosts.contains(.any) && !$0.everyHost }
        for (requests, site) in sites.prefix(Self.maxLines) {
            let own: [Route] = routes.filter { $0.hosts.contains(requests.host) }
            judgeSharedPaths(of: site, requests, own: own, shared: shared)
            for other in rules where !other.hosts.contains(requests.host) {
                guard Self.guardsOtherNames(other, of: site, beside: requests, among: routes) else { continue }
                let ownPaths: Set<String> = Set(own.lazy.filter { $0.match == other.match }.flatMap(\.paths))
                if ownPaths.isSuperset(of: other.paths) { continue }
                harms.append(
                    "the access rules of \(listing(other.paths)) will not apply to the new host \(requests.host)")
            }
        }
    }

    /// Naming a host that the routes without one have served so far also takes their longer paths from it.
    private mutating func judgeSharedPaths(of site: Route, _ requests: RouteKey, own: [Route], shared: [Route]) {
        guard requests.host != .any, requests.path == "/", requests.match == .all,
            shared.contains(where: { route in route.paths.contains("/") && Versions(route, site).sharesContent })
        else { return }
        let hidden: [Route] = shared.filter { route in
            let differs: Bool = route.action != site.action || route.behavior != site.behavior
            return differs && route.priority <= site.priority && !route.excludes(site)
        }
        let ownKeys: [RouteKey] = own.flatMap(\.keys)
        let lost: [String] = hidden.flatMap(\.keys).filter { key in
            !ownKeys.contains { ownKey in ownKey.path == key.path && ownKey.match == key.match }
        }.map(\.description)
        if lost.isEmpty { return }
        harms.append(
            "the routes for \(listing(lost)) will no longer apply to \(requests.host); give them `everyHost: true`")
    }

    private static func guardsOtherNames(
        _ rule: Route, of site: Route, beside requests: RouteKey, among routes: [Route]
    ) -> Bool {
        let namesAlias: Bool = rule.hosts.contains { $0 != .any && site.hosts.contains($0) }
        let keepsPrecedence: Bool = rule.part == site.part && rule.priority > site.priority
        let coversHost: Bool = rule.hosts.contains { $0 == .any || $0.covers(requests.host) }
        guard coversHost ? !keepsPrecedence : namesAlias, !rule.excludes(site),
            rule.keys.contains(where: { $0.enclosingPaths.contains(requests.path) })
        else { return false }
        guard rule.refusesAll else {
            return Versions(rule, site).sharesContent && Versions(rule.behavior, site.behavior).losesProtection
        }
        return routes.contains { route in
            route.hosts.contains(where: rule.hosts.contains) && Versions(route, site).sharesContent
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
