import Posix

/// The cache entry for one URL: its stored variants and the fills that are in flight.
final class CachedResource: @unchecked Sendable {
    /// The maximum number of responses stored for one URL. The oldest is evicted first.
    private static let mostAnswers = 32

    let key: [UInt8]
    let hash: UInt64
    let path: [UInt8]
    let host: [UInt8]
    /// The stored variants, newest first.
    private(set) var answers: [CachedResponse] = []
    fileprivate(set) var fillings: [CacheFill] = []
    /// Until this time, requests bypass the cache lock because the last response was not cacheable (hit-for-pass).
    /// Requests with credentials have a separate deadline.
    fileprivate var passedUntil = Instant.zero
    fileprivate var passedUntilForPersons = Instant.zero
    /// Until this time, stale responses are served without contacting the backend, because it has just failed.
    fileprivate var failedUntil = Instant.zero
    /// Whether a response for this URL has ever been stored, which makes a peer fetch worthwhile.
    fileprivate var wasKept = false
    /// Until this time, misses skip the owning peer: its last fetch failed or returned a variant that some requests
    /// cannot use, or it has missed an invalidation.
    fileprivate var fetchedHereUntil = Instant.zero
    fileprivate var latestUse = Instant.zero
    /// The resource's position in its shard's `resourceList`.
    fileprivate var place = 0

    fileprivate init(_ question: CacheLookup) {
        key = Array(question.key)
        hash = question.hash
        path = Array(question.path)
        host = Array(question.host)
    }

    fileprivate var byteCount: Int {
        key.count + path.count + host.count + 512 + answers.reduce(0) { $0 + $1.byteCount }
    }

    fileprivate func put(_ answer: CachedResponse) {
        answers.removeAll { answer.takesThePlace(of: $0) }
        answers.insert(answer, at: 0)
        wasKept = true
        if answers.count > Self.mostAnswers { answers.removeLast() }
    }

    fileprivate func removeAnswers(where isPurged: (CachedResponse) -> Bool) {
        answers.removeAll(where: isPurged)
        // Invalidate all fills in flight too, because it is not yet known whether the purge applies to their responses.
        for filling in fillings { filling.isVoid = true }
    }
}

/// One shard of the response cache, with its own lock.
struct CacheShard: @unchecked Sendable {
    private var resources: [UInt64: CachedResource] = [:]
    private var places: [CachedResource] = []
    private(set) var answerCount = 0
    private(set) var byteCount = 0


    mutating func ask(
        _ question: CacheLookup, _ headers: inout BackendHeaders, _ fields: borrowing FieldTable, at now: Instant
    ) -> CacheLookupResult {
        guard let resource = resource(for: question) else { return .pass }
        resource.latestUse = now
        let known = answer(in: resource, to: question, &headers, fields)
        if let known, known.rest(at: now) > 0 { return .answer(known) }
        guard question.mayFill else { return .pass }
        let stale = question.isNodes ? nil : known
        let passedUntil = question.isPersonal ? resource.passedUntilForPersons : resource.passedUntil
        if now < passedUntil {
            guard now < resource.failedUntil, let stale, stale.rest(at: now) + stale.lifetime.ifError > 0 else {
                return .pass
            }
            return .answer(stale)
        }
        // A request with credentials waits for another request's fill only if the response is known to be shareable.
        if !question.isPersonal || known != nil,
            let filling = filling(in: resource, for: question, &headers, fields, at: now)
        {
            if let stale, stale.servesWhileRevalidated(at: now) { return .answer(stale) }
            guard let waiter = question.waiter else { return .busy }
            filling.waiters.append(waiter)
            return .wait
        }
        let node = node(for: question, of: resource, stale, at: now)
        guard let request = headers.wholeHead(fields) else { return .pass }
        let filling = CacheFill(question, of: resource, request: request, isElsewhere: node != nil, at: now)
        resource.fillings.append(filling)
        return node.map { .ask(filling, known, node: $0) } ?? .fetch(filling, known)
    }

    /// Returns the index in `CacheOwners` of the node that should fetch the response, or nil if the request goes to the
    /// backend.
    private func node(
        for question: CacheLookup, of resource: CachedResource, _ stale: CachedResponse?, at now: Instant
    ) -> Int? {
        guard resource.wasKept, resource.fetchedHereUntil <= now, !question.isPersonal else { return nil }
        if question.asksOtherNodes,
            let owner = question.owners.owner(of: question.key, listener: question.listener, at: now)
        {
            return owner
        }
        // For stale-while-revalidate, this node sends the peer fetch to itself, so that the client does not have to
        // wait.
        guard stale?.servesWhileRevalidated(at: now) == true else { return nil }
        return question.owners.own(listener: question.listener, at: now)
    }

    /// Finds or creates the entry for a lookup. Returns nil on a hash collision, or if there is no entry and the
    /// request cannot fill the cache.
    private mutating func resource(for question: CacheLookup) -> CachedResource? {
        if let known = resources[question.hash] {
            return known.key.withUnsafeBytes { $0.isExactly(question.key) } ? known : nil
        }
        guard question.mayFill else { return nil }
        let resource = CachedResource(question)
        resource.place = places.count
        places.append(resource)
        resources[question.hash] = resource
        byteCount += resource.byteCount
        return resource
    }

    private func answer(
        in resource: CachedResource, to question: CacheLookup, _ headers: inout BackendHeaders,
        _ fields: borrowing FieldTable
    ) -> CachedResponse? {
        for answer in resource.answers {
            guard answer.scope == question.scope, answer.lifetime.isShared || !question.isPersonal,
                answer.compression == .none || answer.coding == question.coding,
                answer.forwardedURL.elementsEqual(question.forwardedURL)
            else { continue }
            var isSame = true
            for field in answer.selecting where isSame { isSame = field.matches(&headers, fields) }
            if isSame { return answer }
        }
        return nil
    }

    private func filling(
        in resource: CachedResource, for question: CacheLookup, _ headers: inout BackendHeaders,
        _ fields: borrowing FieldTable, at now: Instant
    ) -> CacheFill? {
        for filling in resource.fillings where !filling.isPersonal && !filling.isVoid && now < filling.overdueAt {
            // A peer's request must not wait for another peer fetch: two nodes that disagree about the owner would
            // deadlock.
            if question.isNodes, filling.isElsewhere { continue }
            if filling.mayServe(question, &headers, fields) { return filling }
        }
        return nil
    }


    /// Ends a cache fill and stores its response, if there is one.
    ///
    /// - Parameters:
    ///   - passDuration: How long later requests bypass the cache lock if there is no response to store.
    ///   - backendFailed: Whether the backend failed, which enables stale-if-error for `passDuration`.
    ///   - skipPeersDuration: How long misses for this URL skip the peer fetch.
    /// - Returns: The requests that were waiting for the fill.
    mutating func end(
        _ filling: CacheFill, with answer: CachedResponse?, pause: Nanoseconds, isFailure: Bool, solitude: Nanoseconds,
        at now: Instant
    ) -> [SuspendedRequest] {
        let resource = filling.resource
        resource.fetchedHereUntil = max(resource.fetchedHereUntil, now + solitude)
        if isFailure { resource.failedUntil = now + pause }
        resource.fillings.removeAll { $0 === filling }
        if resources[resource.hash] === resource {
            if let answer, !filling.isVoid {
                change(resource) { $0.put(answer) }
                // Fills that started at least a lock timeout earlier would overwrite this response with an older one.
                for other in resource.fillings where other.overdueAt + CacheFill.patience <= filling.overdueAt {
                    other.isVoid = true
                }
            } else if answer == nil, filling.isPersonal {
                resource.passedUntilForPersons = now + pause
            } else if answer == nil {
                resource.passedUntil = now + pause
            }
        }
        defer { filling.waiters = [] }
        return filling.waiters
    }

    private mutating func change(_ resource: CachedResource, _ change: (CachedResource) -> Void) {
        let (bytes, count) = (resource.byteCount, resource.answers.count)
        change(resource)
        byteCount += resource.byteCount - bytes
        answerCount += resource.answers.count - count
    }


    mutating func forget(_ hash: UInt64, _ key: UnsafeRawBufferPointer, at now: Instant) {
        guard let resource = resources[hash], key.elementsEqual(resource.key) else { return }
        // Peers have not seen this invalidation and may serve the old response until it expires, so skip them for that
        // long.
        let longest = resource.answers.map(\.lifetime.fresh).max() ?? 0
        resource.fetchedHereUntil = max(resource.fetchedHereUntil, now + .seconds(UInt64(longest)))
        (resource.passedUntil, resource.passedUntilForPersons) = (.zero, .zero)
        change(resource) { $0.removeAnswers { _ in true } }
    }

    private mutating func remove(_ resource: CachedResource) {
        byteCount -= resource.byteCount
        answerCount -= resource.answers.count
        resources[resource.hash] = nil
        let last = places.removeLast()
        if last === resource { return }
        places[resource.place] = last
        last.place = resource.place
    }

    mutating func purge(_ purge: CachePurge) {
        var prefix: [UInt8] = []
        // Cached resources store normalized paths, so normalize the prefix too.
        if case .path(let path, _) = purge, !path.isEmpty { prefix = PathNormalizer.normalForm(of: path) }
        if prefix.last == .slash { prefix.removeLast() }
        for resource in places.reversed() {
            switch purge {
            case .all: remove(resource)
            case .path(_, let host):
                guard resource.isBelow(prefix), host.map({ resource.host.elementsEqual($0.utf8) }) ?? true else {
                    break
                }
                // Keep an emptied entry until the next purge, because it records that the URL is cacheable.
                if resource.answers.isEmpty, resource.fillings.isEmpty {
                    remove(resource)
                } else {
                    change(resource) { $0.removeAnswers { _ in true } }
                }
            case .tag(let tag): change(resource) { $0.removeAnswers { $0.hasTag(tag) } }
            }
        }
    }

    /// Evicts the least recently used of five randomly sampled resources. Returns false if the shard is empty.
    mutating func dropOne(_ random: UInt64) -> Bool {
        guard !places.isEmpty else { return false }
        var (chosen, random) = (places[Int(random % UInt64(places.count))], random)
        for _ in 0..<4 {
            random = mix(random)
            let other = places[Int(random % UInt64(places.count))]
            if other.latestUse < chosen.latestUse { chosen = other }
        }
        remove(chosen)
        return true
    }
}

extension CachedResource {
    /// Whether the resource's path starts with `prefix` at a segment boundary.
    fileprivate func isBelow(_ prefix: [UInt8]) -> Bool {
        guard path.starts(with: prefix) else { return false }
        return path.count == prefix.count || path[prefix.count] == UInt8(ascii: "/")
    }
}
