import Model
import Posix

extension ChangeReview {
    /// Judges the settings on which the same backends or files have relied so far.
    mutating func judgeHandling(_ route: Versions<Route>, _ requests: NamedRequests) {
        let behavior = route.map(\.behavior)
        let rewrite = behavior.map(\.rewrite)
        if rewrite.differ(in: \.prefix) || rewrite.differ(in: \.path) || rewrite.differ(in: \.host) {
            harms.append("the same backends will get other paths or hosts for \(requests): its requests may get 404")
        }
        if let old = route.old.files, let new = route.new.files { judgeFiles(Versions(old, new), requests) }
        if route.old.filesFirst != nil, route.new.filesFirst == nil {
            harms.append("\(requests) will no longer serve both files and an upstream: its requests may get 404")
        }
        judgeHeaders(behavior, requests)
        if behavior.map(\.cors).isNarrowed {
            harms.append("this narrows cors for \(requests): pages from other origins may fail")
        }
        if let cache = behavior.new.cache { judgeCache(Versions(behavior.old.cache ?? CachePolicy(), cache), requests) }
        judgeLosses(
            of: "\(requests)",
            [
                "securityHeaders": behavior.turnsOff(\.securityHeaders),
                "all rate limits": behavior.turnsOff { !$0.rateLimits.isEmpty },
                "entries of pathReadings": !behavior.map(\.pathReadings).removed.isEmpty,
                "entries of hideQuery": behavior.new.accessLog && !behavior.map(\.hiddenQuery).removed.isEmpty,
                "precedesRedirect": route.turnsOff(\.precedesRedirects),
                "caseSensitive: false": route.turnsOff { !$0.isCaseSensitive },
                "the list of origins": behavior.old.cors != nil && behavior.turnsOn { $0.cors?.origins == .any },
            ])
        if route.turnsOn(\.precedesRedirects), requests.key.path == "/" || !behavior.new.auth.isEmpty {
            harms.append("\(requests) will be served without TLS, instead of redirecting")
        }
    }

    private mutating func judgeFiles(_ files: Versions<RouteFiles>, _ requests: NamedRequests) {
        if files.differ(in: \.keepsPath) || files.turnsOff({ $0.fallback != nil && !$0.isFallbackError })
            || files.turnsOff(\.followsLinks) || !files.map({ $0.index + $0.extensions }).removed.isEmpty
        {
            harms.append("\(requests) will look for other files: its requests may get 404")
        }
        let roots: Versions<[Substring]> = files.map { $0.root.split(separator: "/") }
        if roots.old != roots.new && roots.old.starts(with: roots.new) || files.turnsOn(\.ignoresHtaccess)
            || files.turnsOn(\.sendsPHPSources)
        {
            harms.append("\(requests) will publish more of \(files.new.root)")
        }
    }

    private mutating func judgeHeaders(_ behavior: Versions<RouteBehavior>, _ requests: NamedRequests) {
        let (request, response) = (behavior.map(\.requestHeaders), behavior.map(\.responseHeaders))
        for name in request.lostNames where CredentialMask.suggestsCredential(name) || Self.isEssential(name) {
            harms.append("the backends of \(requests) will no longer get the header \(name)")
        }
        for name in response.lostNames where Self.isEssential(name) {
            harms.append("the clients of \(requests) will no longer get the header \(name)")
        }
        // These headers are usual for a directory of assets, but not for a whole site or a private page.
        guard requests.key.isWholeSite || !behavior.new.auth.isEmpty else { return }
        for line in response.map(\.lines).added {
            let replacesCookies: Bool = line.name.lowercased() == "set-cookie" && response.new.set.contains(line)
            guard line.describesContent || line.grantsLifetime || replacesCookies else { continue }
            harms.append("every response of \(requests) will get the same \(line.name), whatever it contains")
        }
    }

    /// - Parameter pattern: A header's name in lowercase, in which a final `*` matches any ending.
    private static func isEssential(_ pattern: String) -> Bool {
        let names: [String] = [
            "content-type", "content-encoding", "location", "set-cookie", "www-authenticate", "cache-control", "vary",
            "content-security-policy", "x-forwarded-for", "x-forwarded-proto",
        ]
        return names.contains { name in pattern.hasSuffix("*") ? name.hasPrefix(pattern.dropLast()) : name == pattern }
    }

    private mutating func judgeCache(_ cache: Versions<CachePolicy>, _ requests: NamedRequests) {
        let ignores = cache.map { policy -> [Bool] in
            [
                policy.ignoreCookies == .all, policy.ignoreSetCookie,
                !policy.key.query || policy.key.ignoreQuery.contains("*"),
            ]
        }
        let ignoresSession: Bool = cache.map(\.ignoreCookies.names).added.contains { name in
            name == "*" || name.lowercased().contains("sess")
        }
        // These settings are usual for a directory of assets, but not for a whole site.
        let ignoresMore = ignoresSession || zip(ignores.old, ignores.new).contains { did, does in does && !did }
        if ignoresMore && requests.key.isWholeSite || !cache.map(\.key.headers).removed.isEmpty {
            harms.append("the cache of \(requests) will tell fewer requests apart: users may get each other's pages")
        }
    }
}

extension Versions<HeaderEdits> {
    fileprivate var lostNames: [String] {
        let written = map { edits in edits.lines.map { $0.name.lowercased() } }
        let dropped = map { edits in edits.remove.map { $0.lowercased() } }
        return written.removed + dropped.added.filter { !written.new.contains($0) }
    }
}

extension Versions<CORSPolicy?> {
    fileprivate var isNarrowed: Bool {
        guard let old, let new else { return losesOrigins }
        let losesNames: Bool = [(old.methods, new.methods), (old.headers, new.headers)].contains { before, after in
            guard let after else { return false }
            return before?.allSatisfy { after.contains($0) } != true
        }
        return losesOrigins || losesNames || old.credentials && !new.credentials
    }

    private var losesOrigins: Bool {
        switch (old?.origins, new?.origins) {
        case (nil, _), (_, .any): false
        case (.only(let before), .only(let after)): !Set(before).isSubset(of: after)
        case _: true
        }
    }
}
