import HTTP
import Model
import Posix

extension ChangeReview {
    /// Judges who may no longer use requests that a route has served before.
    mutating func judgeRestrictions(
        _ behavior: Versions<RouteBehavior>, _ subject: String, _ context: RouteContext
    ) {
        let auth = behavior.map(\.auth)
        if auth.old.isEmpty, !auth.new.isEmpty {
            harms.append("\(subject) will refuse clients without credentials")
        } else if !auth.new.isEmpty, case let lost = context.access.differences(auth).old, !lost.isEmpty {
            harms.append("\(subject) will refuse the clients that authenticate with \(listing(lost))")
        }
        let all = behavior.map(\.accessLists)
        for index in 0..<max(all.old.count, all.new.count) {
            let lists = all.map { $0.dropFirst(index).first ?? RouteBehavior.none.accessLists[0] }
            harms += context.networks.losses(allow: lists.map(\.allow), deny: lists.map(\.deny)).map {
                "\(subject) \($0)"
            }
            if !auth.new.isEmpty { judgeNarrowing(lists.map(\.consumers), of: "consumers", subject) }
            judgeNarrowing(lists.map(\.clientSubjects), of: "client certificates", subject)
        }
    }

    private mutating func judgeList<Entry: Hashable>(_ list: Versions<[Entry]>, of kind: String, _ subject: String) {
        if list.new.isEmpty, !list.old.isEmpty {
            dangers.append("\(subject) will no longer be limited to the \(kind) \(listing(list.old))")
        }
        judgeNarrowing(list, of: kind, subject)
    }

    private mutating func judgeNarrowing<Entry: Hashable>(_ list: Versions<[Entry]>, of kind: String, _ subject: String)
    {
        if list.new.isEmpty { return }
        if list.old.isEmpty {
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
            if new.allowsAnyUser, !old.allowsAnyUser {
                dangers.append("\(subject) will admit every user of its issuer")
            }
            judgeLimit(
                "sessionLifetime of \(subject)", Versions(old, new).map { $0.sessionLifetime }, below: .seconds(60))
            acceptsSameCredentials = old.clientID == new.clientID && Set(old.scopes).isSubset(of: new.scopes)
        case (.forward(let old), .forward(let new)):
            judgeLosses(of: subject, ["entries of copyHeaders": !Set(old.copyHeaders).isSubset(of: new.copyHeaders)])
            if old.path != new.path {
                dangers.append("\(subject) will ask another path of its server, which may admit every request")
            } else if old.upstream != new.upstream {
                harms.append(
                    "\(subject) will ask \(new.upstream) instead of \(old.upstream), which may admit other requests")
            }
            acceptsSameCredentials = [nil, new.groupsHeader].contains(old.groupsHeader)
        case (.key(let old), .key(let new)): acceptsSameCredentials = old.lowercased() == new.lowercased()
        case (_, .forward):
            return dangers.append("\(subject) will admit what its auth server admits, even without credentials")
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
            dangers.append("this trusts \(wide) as proxies: clients there can claim any address")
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
