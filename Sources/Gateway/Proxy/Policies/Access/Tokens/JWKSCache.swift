import Model
import Posix

/// A reason why the keys of an auth provider cannot be read or used.
package struct JWKSFailure: Equatable, Sendable {
    package var provider: String
    package var reason: String
    /// Whether there are still keys with which tokens are verified.
    package var hasKeys: Bool
}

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
    /// The problem with each file or URL whose last read failed or had a defect.
    private var failureReasons: [JWKSCoordinator.Source: String] = [:]

    /// The files and URLs from which JWT issuers get their keys. Keys that are inline in the gateway's configuration
    /// have no entry.
    var sources: Set<JWKSCoordinator.Source> { Set(issuers.keys) }

    mutating func setIssuers(_ current: [JWTIssuer]) {
        issuers = [:]
        for issuer in current { add(issuer) }
        failureReasons = failureReasons.filter { issuers[$0.key] != nil }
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
    /// use them. A well-formed document replaces the previous keys even if it has none, because they were withdrawn.
    ///
    /// - Returns: False if the fetch failed or the document is malformed. The previous keys then stay in use.
    mutating func store(_ result: Result<[UInt8], IssuerError>, from source: JWKSCoordinator.Source) -> Bool {
        do {
            let document = try JWTKeyDocument(try result.get())
            install(CachedKeys(keys: document.keys, shareable: JWKS(document.keys), fetchedAt: .now()), source)
            record(document.defect?.description, of: source)
            return true
        } catch {
            record("\(error)", of: source)
            return false
        }
    }

    /// Records what is wrong with a source, or nil if nothing is. Each outage is logged only once.
    private mutating func record(_ reason: String?, of source: JWKSCoordinator.Source) {
        if let reason, failureReasons[source] == nil {
            Log.warning(
                "authentication: the keys of \(issuerName(source)) cannot be read: \(reason)",
                [.event("issuer-keys-failed"), .reason(reason)])
        } else if reason == nil, failureReasons[source] != nil {
            Log.info(
                "authentication: the keys of \(issuerName(source)) can be read again", [.event("issuer-keys-recovered")]
            )
        }
        failureReasons[source] = reason
    }

    mutating func forgetFailuresOfURLs() {
        failureReasons = failureReasons.filter { if case .url = $0.key { false } else { true } }
    }

    func failures(at time: WallTime) -> [JWKSFailure] {
        failureReasons.flatMap { source, reason in
            (issuers[source] ?? []).map {
                JWKSFailure(provider: $0.name, reason: reason, hasKeys: $0.keys(at: time)?.all.isEmpty == false)
            }
        }
    }

    func authority(of source: JWKSCoordinator.Source) -> String? { issuers[source]?.first?.settings.authority }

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
