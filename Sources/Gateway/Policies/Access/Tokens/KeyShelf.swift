import Posix

/// The keys that this node knows, by where they are from, and the issuers that get them.
struct KeyShelf {
    private struct Known {
        var keys: TokenKeys
        /// Nil where they are not for other nodes.
        var published: PublishedKeys?
        var readAt: WallTime
    }

    private var issuers: [KeyAgent.Source: [TokenIssuer]] = [:]
    private var known: [KeyAgent.Source: Known] = [:]
    /// It was said that they can not be had.
    private var failing: Set<KeyAgent.Source> = []

    /// Of the issuers that do not have their keys from the gateway file.
    var sources: Set<KeyAgent.Source> { Set(issuers.keys) }

    mutating func serve(_ present: [TokenIssuer]) {
        issuers = [:]
        for issuer in present { add(issuer) }
        failing.formIntersection(sources)
        // Keys on which the cluster has agreed can come before their issuers.
        if known.count > 2 * IssuerKeys.Limit.issuers { known = known.filter { issuers[$0.key] != nil } }
    }

    /// Also one of a former routing table that is still used.
    mutating func add(_ issuer: TokenIssuer) {
        let source = issuer.settings.keys
        if case .text = source { return }
        if issuers[source]?.contains(where: { $0 === issuer }) == true { return }
        issuers[source, default: []].append(issuer)
        if let known = known[source] { issuer.take(known.keys, readAt: known.readAt) }
    }

    /// - Returns: whether it has keys; otherwise the old ones stay.
    mutating func take(_ result: Result<[UInt8], TokenKeyFault>, from source: KeyAgent.Source) -> Bool {
        do throws(TokenKeyFault) {
            let keys = try TokenKeys(reading: try result.get())
            put(Known(keys: keys, published: PublishedKeys(keys), readAt: .now()), source)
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

    /// Keys that another node has read.
    /// - Returns: whether they are news.
    mutating func take(_ entry: IssuerKeys.Entry, from source: KeyAgent.Source) -> Bool {
        if let known = known[source], known.readAt >= entry.at { return false }
        guard let keys = try? TokenKeys(entry.keys) else { return false }
        put(Known(keys: keys, published: entry.keys, readAt: entry.at), source)
        return true
    }

    private mutating func put(_ new: Known, _ source: KeyAgent.Source) {
        known[source] = new
        for issuer in issuers[source] ?? [] { issuer.take(new.keys, readAt: new.readAt) }
    }

    private func name(_ source: KeyAgent.Source) -> String { issuers[source]?.first?.name ?? "an issuer" }

    func published(_ source: KeyAgent.Source) -> IssuerKeys.Entry? {
        known[source].flatMap { known in known.published.map { IssuerKeys.Entry($0, at: known.readAt) } }
    }

    func age(of source: KeyAgent.Source, at now: WallTime) -> Nanoseconds? {
        known[source].map {
            .milliseconds(UInt64(max(now.millisecondsSince1970 - $0.readAt.millisecondsSince1970, 0)))
        }
    }
}
