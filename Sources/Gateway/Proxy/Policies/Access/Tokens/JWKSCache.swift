import Model
import Posix

/// Holds the JWT verification keys that this node knows, by source, and passes updates to the issuers that use them.
struct JWKSCache {
    private struct CachedKeys {
        var keys: JWTVerificationKeySet
        /// The JWT verification keys in the form that is sent to other nodes, or nil if they must not leave this node.
        var shareable: JWKS?
        var fetchedAt: WallTime
    }

    private var issuers: [JWKSCoordinator.Source: [JWTIssuer]] = [:]
    private var cached: [JWKSCoordinator.Source: CachedKeys] = [:]
    /// The JWKS files and URLs whose failure has been logged, so that each outage is logged only once.
    private var failingSources: Set<JWKSCoordinator.Source> = []

    /// The files and URLs from which JWT issuers get their keys. Keys that are inline in the gateway's configuration
    /// have no entry.
    var sources: Set<JWKSCoordinator.Source> { Set(issuers.keys) }

    mutating func setIssuers(_ current: [JWTIssuer]) {
        issuers = [:]
        for issuer in current { add(issuer) }
        failingSources.formIntersection(sources)
        // JWT keys that the cluster replicates can arrive before their issuer is configured on this node, so evict
        // unused key sets only when there are many.
        if cached.count > 2 * ReplicatedJWTIssuerKeys.Limit.issuers {
            cached = cached.filter { issuers[$0.key] != nil }
        }
    }

    /// Registers a JWT issuer, so that it receives newly fetched keys. It may belong to an older routing table that a
    /// worker still uses.
    mutating func add(_ issuer: JWTIssuer) {
        let source = issuer.settings.keys
        if case .inline = source { return }
        if issuers[source]?.contains(where: { $0 === issuer }) == true { return }
        issuers[source, default: []].append(issuer)
        if let cached = cached[source] { issuer.setKeys(cached.keys, fetchedAt: cached.fetchedAt) }
    }

    /// Parses and caches the JWT verification keys that were fetched from `source`, and passes them to the issuers that
    /// use them.
    ///
    /// - Returns: False if the fetch failed or yielded no usable key. The previous keys then stay in use.
    mutating func store(_ result: Result<[UInt8], JWTVerificationKeyError>, from source: JWKSCoordinator.Source) -> Bool
    {
        do throws(JWTVerificationKeyError) {
            let keys = try JWTVerificationKeySet(reading: try result.get())
            install(CachedKeys(keys: keys, shareable: JWKS(keys), fetchedAt: .now()), source)
            if failingSources.remove(source) != nil {
                Log.info("authentication: the keys of \(issuerName(source)) can be read again")
            }
            return true
        } catch {
            if failingSources.insert(source).inserted {
                Log.warning("authentication: the keys of \(issuerName(source)) cannot be read: \(error)")
            }
            return false
        }
    }

    /// Caches JWT verification keys that another node has fetched, and passes them to the issuers that use them.
    ///
    /// - Returns: True if the keys are usable and newer than the cached ones.
    mutating func store(_ entry: ReplicatedJWTIssuerKeys.Entry, from source: JWKSCoordinator.Source) -> Bool {
        if let cached = cached[source], cached.fetchedAt >= entry.lastSeenAt { return false }
        guard let keys = try? JWTVerificationKeySet(entry.keys) else { return false }
        install(CachedKeys(keys: keys, shareable: entry.keys, fetchedAt: entry.lastSeenAt), source)
        return true
    }

    private mutating func install(_ new: CachedKeys, _ source: JWKSCoordinator.Source) {
        cached[source] = new
        for issuer in issuers[source] ?? [] { issuer.setKeys(new.keys, fetchedAt: new.fetchedAt) }
    }

    private func issuerName(_ source: JWKSCoordinator.Source) -> String { issuers[source]?.first?.name ?? "an issuer" }

    func shareable(_ source: JWKSCoordinator.Source) -> ReplicatedJWTIssuerKeys.Entry? {
        cached[source].flatMap { cached in
            cached.shareable.map { ReplicatedJWTIssuerKeys.Entry($0, at: cached.fetchedAt) }
        }
    }

    func age(of source: JWKSCoordinator.Source, at now: WallTime) -> Nanoseconds? {
        cached[source].map {
            .milliseconds(UInt64(max(now.millisecondsSince1970 - $0.fetchedAt.millisecondsSince1970, 0)))
        }
    }
}
