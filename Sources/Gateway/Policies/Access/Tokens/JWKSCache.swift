import Posix

/// Holds the JWT verification keys that this node knows, by source, and passes updates to the issuers that use them.
struct JWKSCache {
    private struct CachedKeys {
        var keys: VerificationKeySet
        /// The keys in the form that is sent to other nodes, or nil if they cannot be shared.
        var published: JWKS?
        var readAt: WallTime
    }

    private var issuers: [JWKSCoordinator.Source: [JWTIssuer]] = [:]
    private var known: [JWKSCoordinator.Source: CachedKeys] = [:]
    /// The sources whose failure has been logged, so that each outage is logged only once.
    private var failing: Set<JWKSCoordinator.Source> = []

    /// The files and URLs from which issuers get their keys. Keys that are inline in the gateway file have no entry.
    var sources: Set<JWKSCoordinator.Source> { Set(issuers.keys) }

    mutating func serve(_ present: [JWTIssuer]) {
        issuers = [:]
        for issuer in present { add(issuer) }
        failing.formIntersection(sources)
        // Replicated keys can arrive before their issuer is configured, so evict unused entries only when there are
        // many.
        if known.count > 2 * IssuerKeys.Limit.issuers { known = known.filter { issuers[$0.key] != nil } }
    }

    /// Registers an issuer for key updates. It may belong to an older routing table that a worker still uses.
    mutating func add(_ issuer: JWTIssuer) {
        let source = issuer.settings.keys
        if case .text = source { return }
        if issuers[source]?.contains(where: { $0 === issuer }) == true { return }
        issuers[source, default: []].append(issuer)
        if let known = known[source] { issuer.take(known.keys, readAt: known.readAt) }
    }

    /// Parses and stores the result of a fetch.
    ///
    /// - Returns: False if the fetch failed or yielded no usable key. The previous keys then stay in use.
    mutating func take(_ result: Result<[UInt8], VerificationKeyError>, from source: JWKSCoordinator.Source) -> Bool {
        do throws(VerificationKeyError) {
            let keys = try VerificationKeySet(reading: try result.get())
            put(CachedKeys(keys: keys, published: JWKS(keys), readAt: .now()), source)
            if failing.remove(source) != nil {
                Log.info("authentication: the keys of \(name(source)) can be read again")
            }
            return true
        } catch {
            if failing.insert(source).inserted {
                Log.warning("authentication: the keys of \(name(source)) can not be read: \(error)")
            }
            return false
        }
    }

    /// Stores keys that another node has fetched.
    ///
    /// - Returns: True if the keys are usable and newer than the cached ones.
    mutating func take(_ entry: IssuerKeys.Entry, from source: JWKSCoordinator.Source) -> Bool {
        if let known = known[source], known.readAt >= entry.at { return false }
        guard let keys = try? VerificationKeySet(entry.keys) else { return false }
        put(CachedKeys(keys: keys, published: entry.keys, readAt: entry.at), source)
        return true
    }

    private mutating func put(_ new: CachedKeys, _ source: JWKSCoordinator.Source) {
        known[source] = new
        for issuer in issuers[source] ?? [] { issuer.take(new.keys, readAt: new.readAt) }
    }

    private func name(_ source: JWKSCoordinator.Source) -> String { issuers[source]?.first?.name ?? "an issuer" }

    func published(_ source: JWKSCoordinator.Source) -> IssuerKeys.Entry? {
        known[source].flatMap { known in known.published.map { IssuerKeys.Entry($0, at: known.readAt) } }
    }

    func age(of source: JWKSCoordinator.Source, at now: WallTime) -> Nanoseconds? {
        known[source].map {
            .milliseconds(UInt64(max(now.millisecondsSince1970 - $0.readAt.millisecondsSince1970, 0)))
        }
    }
}
