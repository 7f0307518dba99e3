import HTTP
import Model
import Posix
import Synchronization
import TLS

/// One upstream as the workers see it: its backends, their usability and the load-balancing state. A route that
/// overrides timeouts or retries gets its own copy.
///
/// The `RoutingTable` that holds it owns the memory behind the unsafe pointers, so choosing a backend needs no retain,
/// exclusivity check or allocation.
package struct CompiledUpstream {
    /// The upstream's index in `RoutingTable.upstreams`.
    var index: Int32
    package private(set) var timeouts: UpstreamTimeouts
    /// The version of the PROXY header to send to backends. If it is nil, none is sent and connections are shared
    /// between clients.
    let proxyProtocol: ProxyHeaderVersion?
    let http2: BackendHTTP2Settings
    let sourceAddress: TunnelSourceAddress
    let isKerberosPerRequest: Bool
    /// Nil unless the backends speak FastCGI.
    let fastCGI: UnsafePointer<CompiledFastCGISettings>?
    /// The maximum number of attempts after the first one.
    package private(set) var retries: Int
    private(set) var retry: RetryPolicy
    /// The time over which a recovered backend ramps up to its full share of requests. Zero disables slow start.
    let slowStart: Nanoseconds
    let sticky: StickySessionTable?
    let ejection: EjectionPolicy
    /// Whether the health check needs a response, and so notices a backend that only accepts connections.
    let checksResponses: Bool
    let limits: UpstreamConcurrencyLimits
    /// The per-backend concurrency limit from `limits`, or `Int.max` if there is none.
    let maxRequestsPerBackend: Int
    /// The upstream's request queue, shared by all workers. It is used only if the upstream has limits or is
    /// unreachable.
    let gate: UnsafeMutablePointer<UpstreamConcurrencyGate>
    package let algorithm: BalancingAlgorithm
    package let backends: UnsafeBufferPointer<CompiledBackend>
    /// The time since which the upstream has had no backend, or with `failover` no usable one. Zero if it never had any.
    private let emptySince: Instant?
    /// The backend indices of one round-robin period or of the Maglev table. It is empty for the other algorithms.
    private let lookupTable: UnsafeBufferPointer<UInt16>
    /// The running totals of the backends' weights for the `random` algorithm. It is empty for the other algorithms.
    private let cumulativeWeights: UnsafeBufferPointer<UInt32>
    /// The round-robin position, which all workers share and which survives configuration changes.
    let cursor: UnsafeMutablePointer<Atomic<Int>>
    /// The start of the upstream's per-worker counters; see `UpstreamCounters`.
    let counters: UnsafeMutablePointer<Atomic<UInt64>>

    func overridden(by route: RouteUpstreamOverrides) -> CompiledUpstream {
        var table = self
        table.timeouts = timeouts.overridden(by: route.timeouts)
        table.retries = route.retries ?? retries
        table.retry = retry.overridden(by: route.retry)
        return table
    }

    /// The number of backends that are both usable and reachable.
    package var usableCount: Int { backends.count { $0.isUsable && $0.counters.pointee.isReachable() } }

    /// The number of requests that this node has in flight at the upstream's backends. This is too slow for the hot
    /// path.
    var activeRequests: Int { backends.reduce(0) { $0 + $1.counters.pointee.activeRequests.load(ordering: .relaxed) } }

    /// Each backend's request and failure counts, for outlier detection. This allocates, so do not use it on the hot
    /// path.
    var outlierStats: [OutlierDetector.BackendStats] {
        backends.filter { !$0.isBackup || ejection.countsAsDown }.map { backend in
            OutlierDetector.BackendStats(
                backend: backend.runtimeID, requests: backend.counters.pointee.requests.load(ordering: .relaxed),
                failures: backend.counters.pointee.failures.load(ordering: .relaxed))
        }
    }

    /// Whether outlier detection applies. With `ip-hash` every client has affinity, which an ejection does not override.
    var ejectsOutliers: Bool { algorithm != .ipHash || ejection.countsAsDown }

    /// Returns the number of backends that would take over from an ejected one, and whether any of them does better.
    func substitutes(for index: Int32, at now: Instant) -> (count: Int, isAnyBetter: Bool) {
        var (count, isAnyBetter) = (0, ejection.countsAsDown)
        let returnedAt: Instant = backends[Int(index)].counters.pointee.ejectionEnd()
        let hasRelapsed: Bool = backends[Int(index)].counters.pointee.lastResponse() < returnedAt
        for other in backends.indices where other != Int(index) {
            let slot = backends[other]
            let isPeer = slot.isBackup == backends[Int(index)].isBackup || ejection.countsAsDown
            guard isPeer, slot.isUsable, slot.counters.pointee.isReachable() else { continue }
            count += 1
            let serves: Bool =
                !slot.counters.pointee.hasRecentFailure()
                || hasRelapsed && slot.counters.pointee.lastResponse() > returnedAt
            if serves, !slot.counters.pointee.isAvoided(at: now) { isAnyBetter = true }
        }
        return (count, isAnyBetter)
    }

    // MARK: - Load balancing

    // `pick` does not allocate, and the round-robin cursor is the only shared state that it writes.

    /// Chooses a backend for a request. Returns nil if none is available; `fallback` then gives the remaining option.
    ///
    /// - Parameters:
    ///   - preferred: The sticky session's backend, or -1. It overrides the algorithm if it is usable.
    ///   - clientHash: The hash that selects the backend under `ip-hash`.
    package func pick(
        preferred: Int32 = -1, clientHash: UInt64, random: inout RandomSource, tried: TriedBackends, now: Instant
    ) -> Int32? {
        if backends.isEmpty { return nil }
        if preferred >= 0, isUsable(preferred, tried), isInService(preferred, now) { return preferred }
        let choice: Int32?
        switch algorithm {
        case .roundRobin, .weighted: choice = pickRoundRobin(&random, tried, now)
        case .random: choice = pickWeightedRandom(&random, tried, now)
        case .leastConnections:
            let isMisleading: Bool = backends.contains {
                $0.isUsable && !$0.isBackup && $0.counters.pointee.isLoadDistrusted()
            }
            choice = isMisleading ? pickRoundRobin(&random, tried, now) : pickLeastLoaded(&random, tried, now)
            if let choice { backends[Int(choice)].counters.pointee.countPickByLoad() }
        case .leastRequestP2C: choice = pickBetterOfTwo(&random, tried, now) { load(of: $0) }
        case .peakEWMA: choice = pickBetterOfTwo(&random, tried, now) { latencyCost(of: $0, at: now) }
        case .ipHash: choice = pickByHash(clientHash, tried, now)
        // Only the selected backend is usable, and the scan below finds it.
        case .failover: choice = nil
        }
        if let choice { return choice }
        let start = algorithm == .ipHash ? mix(clientHash) : random.next()
        return firstAvailable(from: Int(start % UInt64(backends.count)), tried, now)
    }

    /// Scans for a backend when the load-balancing algorithm has found none: a primary backend that is in slow start or
    /// was missed by chance, or else a backup. A primary that is merely suspected ranks above the backups, and is left to
    /// `fallback`.
    private func firstAvailable(from start: Int, _ tried: TriedBackends, _ now: Instant) -> Int32? {
        guard let choice = firstPreferringPrimary(from: start, where: { isAvailable($0, tried, now) }) else {
            return nil
        }
        guard backends[Int(choice)].isBackup else { return choice }
        let suspected = firstBackend(from: start) { index in
            !backends[Int(index)].isBackup && isUsable(index, tried) && isReachable(index) && isInService(index, now)
        }
        return suspected == nil ? choice : nil
    }

    /// Returns a backend that satisfies `predicate`, choosing a backup only if no primary does.
    private func firstPreferringPrimary(from start: Int, where predicate: (Int32) -> Bool) -> Int32? {
        firstBackend(from: start) { !backends[Int($0)].isBackup && predicate($0) }
            ?? firstBackend(from: start) { backends[Int($0)].isBackup && predicate($0) }
    }

    @inline(__always)
    private func firstBackend(from start: Int, where predicate: (Int32) -> Bool) -> Int32? {
        for step in 0..<backends.count {
            let candidate = Int32((start + step) % backends.count)
            if predicate(candidate) { return candidate }
        }
        return nil
    }

    @inline(__always)
    private func isUsable(_ index: Int32, _ tried: TriedBackends) -> Bool {
        let slot = backends[Int(index)]
        return slot.isUsable && !tried.contains(index) && hasCapacity(slot)
    }

    @inline(__always)
    private func hasCapacity(_ slot: CompiledBackend) -> Bool {
        maxRequestsPerBackend == .max
            || slot.counters.pointee.activeRequests.load(ordering: .relaxed) < maxRequestsPerBackend
    }

    @inline(__always)
    private func isAvailable(_ index: Int32, _ tried: TriedBackends, _ now: Instant) -> Bool {
        isUsable(index, tried) && !backends[Int(index)].counters.pointee.isAvoided(at: now)
    }

    /// Whether the load-balancing algorithm may choose this backend: it is available and not a backup, and during slow
    /// start it also wins a random draw.
    @inline(__always)
    private func acceptsTurn(_ index: Int32, _ random: inout RandomSource, _ tried: TriedBackends, _ now: Instant)
        -> Bool
    {
        isAvailable(index, tried, now) && takesShare(index, &random, now)
    }

    @inline(__always)
    private func takesShare(_ index: Int32, _ random: inout RandomSource, _ now: Instant) -> Bool {
        let slot = backends[Int(index)]
        if slot.isBackup { return false }
        if slowStart == .zero { return true }
        let start = slot.counters.pointee.availableSince()
        return start == .zero || SlowStart.admits(after: now - start, of: slowStart, &random)
    }

    /// Whether clients with affinity are sent to this backend. Failed requests are not enough to move them, because the
    /// cause may be one page or one user, and a move loses their sessions.
    @inline(__always)
    func isInService(_ index: Int32, _ now: Instant) -> Bool {
        !isDown(backends[Int(index)], now) && !backends[Int(index)].counters.pointee.isPresumedDead(at: now)
    }

    /// Whether a sticky client keeps its cookie for this backend, although another one serves its request.
    func keepsAffinity(_ index: Int32, _ now: Instant) -> Bool {
        let slot = backends[Int(index)]
        if isReachable(index) { return !isDown(slot, now) }
        return now - slot.counters.pointee.state().since < Self.affinityGracePeriod
    }

    /// Long enough for a restart, although health checks mark the backend down meanwhile.
    private static var affinityGracePeriod: Nanoseconds { .seconds(5) }

    @inline(__always)
    private func isDown(_ slot: CompiledBackend, _ now: Instant) -> Bool {
        !slot.isUsable || ejection.countsAsDown && slot.counters.pointee.ejectionEnd() > now
    }

    private func pickRoundRobin(_ random: inout RandomSource, _ tried: TriedBackends, _ now: Instant) -> Int32? {
        // All workers write the cursor, so it is left alone where there is no choice.
        if lookupTable.count == 1 {
            let only = Int32(lookupTable[0])
            return acceptsTurn(only, &random, tried, now) ? only : nil
        }
        // Every usable primary backend appears at least once in the round-robin schedule, so one pass over the schedule
        // visits them all.
        for _ in 0..<lookupTable.count {
            let step = UInt(bitPattern: cursor.pointee.add(1, ordering: .relaxed).oldValue)
            let choice = Int32(lookupTable[Int(step % UInt(lookupTable.count))])
            if acceptsTurn(choice, &random, tried, now) { return choice }
        }
        return nil
    }

    private func pickWeightedRandom(_ random: inout RandomSource, _ tried: TriedBackends, _ now: Instant) -> Int32? {
        guard let total = cumulativeWeights.last, total > 0 else { return nil }
        for _ in 0..<CompiledUpstream.maxDraws {
            let target = random.below(total)
            var low = 0
            var high = cumulativeWeights.count - 1
            while low < high {
                let middle = (low + high) / 2
                if cumulativeWeights[middle] > target { high = middle } else { low = middle + 1 }
            }
            if acceptsTurn(Int32(low), &random, tried, now) { return Int32(low) }
        }
        return nil
    }

    /// Returns the backend with the fewest requests in flight relative to its weight. Ties are broken in round-robin
    /// order.
    private func pickLeastLoaded(_ random: inout RandomSource, _ tried: TriedBackends, _ now: Instant) -> Int32? {
        let count = backends.count
        var index = Int(UInt(bitPattern: cursor.pointee.add(1, ordering: .relaxed).oldValue) % UInt(count))
        var best: Int32?
        var bestLoad = 0
        var bestWeight = 1
        for _ in 0..<count {
            let candidate = Int32(index)
            index = index + 1 == count ? 0 : index + 1
            guard acceptsTurn(candidate, &random, tried, now) else { continue }
            let slot = backends[Int(candidate)]
            let load = slot.counters.pointee.activeRequests.load(ordering: .relaxed) + 1
            // This compares load / weight < bestLoad / bestWeight without dividing.
            if best == nil || load * bestWeight < bestLoad * Int(slot.weight) {
                best = candidate
                bestLoad = load
                bestWeight = Int(slot.weight)
            }
        }
        return best
    }

    /// Returns the cheaper of two random backends (Mitzenmacher, "The power of two choices", 2001). This balances
    /// almost as well as a full scan, and it keeps workers from all choosing the same backend at once.
    @inline(__always)
    private func pickBetterOfTwo(
        _ random: inout RandomSource, _ tried: TriedBackends, _ now: Instant, cost: (CompiledBackend) -> Double
    ) -> Int32? {
        guard let one = pickUniformly(&random, tried, now) else { return nil }
        guard let other = pickUniformly(&random, tried, now, excluding: one) else { return one }
        return cost(backends[Int(other)]) < cost(backends[Int(one)]) ? other : one
    }

    private func pickUniformly(
        _ random: inout RandomSource, _ tried: TriedBackends, _ now: Instant, excluding excluded: Int32 = -1
    ) -> Int32? {
        for _ in 0..<CompiledUpstream.maxDraws {
            let candidate = Int32(random.below(UInt32(backends.count)))
            if candidate != excluded, acceptsTurn(candidate, &random, tried, now) { return candidate }
        }
        return nil
    }

    @inline(__always)
    private func load(of slot: CompiledBackend) -> Double {
        Double(slot.counters.pointee.activeRequests.load(ordering: .relaxed) + 1) / Double(slot.weight)
    }

    @inline(__always)
    private func latencyCost(of slot: CompiledBackend, at now: Instant) -> Double {
        let active = slot.counters.pointee.activeRequests.load(ordering: .relaxed)
        return slot.counters.pointee.latency().cost(active: active, at: now) / Double(slot.weight)
    }

    /// Looks up the client's backend in the Maglev table, and rehashes if that backend is unavailable. Only the clients
    /// of a lost backend move, and they return when it recovers.
    private func pickByHash(_ clientHash: UInt64, _ tried: TriedBackends, _ now: Instant) -> Int32? {
        guard lookupTable.count > 0 else { return nil }
        var hash = clientHash
        // Seed the random slow-start decision with the client's hash, so that a client does not flap between backends
        // while its own is ramping up.
        var clientRandom = RandomSource(seed: clientHash)
        for _ in 0..<CompiledUpstream.maxDraws {
            let choice = Int32(lookupTable[Int(hash % UInt64(lookupTable.count))])
            if isUsable(choice, tried), isInService(choice, now), takesShare(choice, &clientRandom, now) {
                return choice
            }
            hash = mix(hash)
        }
        return nil
    }

    /// The number of random draws or rehashes before the backends are scanned linearly.
    private static let maxDraws = 8

    /// Returns the remaining option for a request for which `pick` found no backend. Backends that are avoided after a
    /// recent failure are used here, because that is no reason to refuse service. This is too slow to call for every
    /// request.
    package func fallback(from start: UInt64, tried: TriedBackends) -> BackendPickFallback {
        if let emptySince { return .unreachable(since: emptySince) }
        let start = Int(start % UInt64(backends.count))
        let reachable = firstPreferringPrimary(from: start) { isUsable($0, tried) && isReachable($0) }
        if let reachable { return .suspected(reachable) }
        let reachableBackends = backends.indices.filter { backends[$0].isUsable && isReachable(Int32($0)) }
        if !reachableBackends.isEmpty {
            return reachableBackends.allSatisfy { tried.contains(Int32($0)) } ? .allTried : .full
        }
        return outageStart.map { .unreachable(since: $0) } ?? .noneUsable
    }

    /// Returns a usable, untried backend regardless of its reachability, so that a request can probe it during an
    /// outage.
    func backendToProbe(from start: UInt64, tried: TriedBackends) -> Int32? {
        if backends.isEmpty { return nil }
        return firstPreferringPrimary(from: Int(start % UInt64(backends.count))) { isUsable($0, tried) }
    }

    /// Returns a backend that is worth waiting for, although it may not accept connections at the moment.
    func busyBackend(from start: UInt64, at now: Instant) -> Int32? {
        guard retry.waitsForBusyBackends, !backends.isEmpty else { return nil }
        return firstPreferringPrimary(from: Int(start % UInt64(backends.count))) { index in
            isUsable(index, TriedBackends()) && backends[Int(index)].counters.pointee.mayBeBusy(at: now)
        }
    }

    /// The time since which all usable backends have been unreachable. It is nil if one is reachable, or if there are
    /// backends but none is usable and no selection is awaited.
    package var outageStart: Instant? {
        if let emptySince { return emptySince }
        var latestStart: Instant?
        for backend in backends where backend.isUsable {
            if backend.counters.pointee.isReachable() { return nil }
            latestStart = max(latestStart ?? .zero, backend.counters.pointee.state().since)
        }
        return latestStart
    }

    /// A primary is used again only after it has passed its checks, which takes longer than its restart.
    var outageWait: Nanoseconds {
        retry.waitForBackend ?? (algorithm == .failover ? UpstreamOutageProber.waitWindow : retry.outageWait)
    }

    private func isReachable(_ index: Int32) -> Bool { backends[Int(index)].counters.pointee.isReachable() }

    /// Whether a request whose last attempt went to `backend` has another untried backend available.
    func hasAlternative(to backend: Int32, _ tried: TriedBackends, _ now: Instant, includingBackups: Bool = true)
        -> Bool
    {
        backends.indices.contains { index in
            Int32(index) != backend && isAvailable(Int32(index), tried, now)
                && (includingBackups || !backends[index].isBackup)
        }
    }

    /// Whether any reachable backend that the request has not tried is below its concurrency limit.
    func hasCapacity(_ tried: TriedBackends) -> Bool {
        backends.indices.contains { isUsable(Int32($0), tried) && isReachable(Int32($0)) }
    }
}

/// One backend within an `CompiledUpstream`.
package struct CompiledBackend {
    package let address: CompiledBackendAddress
    /// The backend's load-balancing weight, which is at least 1 if `isUsable` is true.
    package let weight: Int32
    /// Whether the operator has enabled the backend and health checks have not marked it down, unless they have marked
    /// all backends down.
    package let isUsable: Bool
    /// Whether the backend gets requests only when no primary backend is available.
    package let isBackup: Bool
    /// Whether the backend is an admin port that gives all rights to the node's user.
    var isAdminPort: Bool = false
    package let counters: BackendCountersReference
    /// The TLS client for connections to the backend, or nil for plaintext. The routing table keeps it alive.
    package let tlsClient: Unmanaged<TLSClientContext>?
    let version: BackendProtocol
    /// A small integer that identifies the backend across routing tables. Each worker indexes its connection pools by
    /// it.
    package let runtimeID: UInt32

    /// Whether the request gets the node's rights on an admin port, which takes a client that its route has authenticated.
    @inline(__always)
    func grantsAdminRights(to request: UnsafeMutablePointer<Request>) -> Bool {
        isAdminPort && !request.pointee.isSubrequest && request.pointee.steps.authentication.consumer != nil
    }

    /// The destination of a new connection for the request. Rights stay with a connection, so a shared one has none.
    @inline(__always)
    func destination(for request: UnsafeMutablePointer<Request>) -> CompiledBackendAddress {
        guard grantsAdminRights(to: request), request.pointee.sharing == .never, let port = address.socketAddress
        else { return address }
        return .adminPort(port)
    }
}

/// The option that remains for a request when the load balancer finds no available backend.
package enum BackendPickFallback: Equatable, Sendable {
    /// The load balancer is avoiding the backend at this index after a recent failure, but it is reachable and can be
    /// used as a last option.
    case suspected(Int32)
    /// All reachable backends that the request has not tried are at their concurrency limit.
    case full
    /// The request has already tried every reachable backend.
    case allTried
    /// The upstream has no backends, or all of its usable ones are unreachable.
    case unreachable(since: Instant)
    /// Every backend is disabled or unhealthy.
    case noneUsable
}

extension CompiledUpstream {
    init(
        _ upstream: Upstream, index: Int32, backends: [CompiledBackend], runtime: SharedUpstreamState,
        emptySince: Instant?
    ) {
        // Round robin and random choose only among usable backends, so that shares stay even when one is down. The
        // Maglev table includes unusable backends, so that a client returns to its backend when that recovers.
        let usableWeights = backends.map { $0.isUsable && !$0.isBackup ? Int($0.weight) : 0 }
        var slots: [UInt16] = []
        var cumulative: [UInt32] = []
        switch upstream.algorithm {
        case .roundRobin, .weighted, .leastConnections: slots = SmoothWeightedRoundRobin.period(weights: usableWeights)
        case .random:
            var sum: UInt32 = 0
            for weight in usableWeights {
                sum += UInt32(weight)
                cumulative.append(sum)
            }
        case .leastRequestP2C, .peakEWMA, .failover: break
        case .ipHash:
            slots = MaglevTable.build(
                keys: upstream.backends.map(\.address.stableHash),
                weights: backends.map { $0.isBackup ? 0 : Int($0.weight) })
        }
        self.init(
            index: index, timeouts: upstream.timeouts, proxyProtocol: upstream.proxyProtocol, http2: upstream.http2,
            sourceAddress: upstream.sourceAddress, isKerberosPerRequest: upstream.isKerberosPerRequest,
            fastCGI: upstream.version == .fastcgi
                ? allocateCopy([CompiledFastCGISettings(upstream.fastCGI)]).baseAddress : nil,
            retries: upstream.retries,
            retry: upstream.retry,
            slowStart: upstream.slowStart,
            sticky: upstream.sticky.flatMap { StickySessionTable($0, upstream: upstream.name, backends: backends) },
            ejection: upstream.ejection, checksResponses: upstream.health.map { $0.probe != .tcp } ?? false,
            limits: upstream.limits, maxRequestsPerBackend: upstream.limits.requestsPerBackend ?? .max,
            gate: runtime.gate,
            algorithm: upstream.algorithm,
            backends: allocateCopy(backends), emptySince: emptySince, lookupTable: allocateCopy(slots),
            cumulativeWeights: allocateCopy(cumulative),
            cursor: runtime.cursor, counters: runtime.counters)
    }

    func deallocate() {
        backends.deallocate()
        lookupTable.deallocate()
        cumulativeWeights.deallocate()
        sticky?.deallocate()
        fastCGI?.pointee.deallocate()
        fastCGI?.deallocate()
    }
}

extension CompiledUpstream {
    @inline(__always)
    func needsPrivateConnection(for auth: ConnectionAuth) -> Bool {
        switch auth {
        case .none: false
        case .kerberos: !isKerberosPerRequest
        case .ntlm: true
        }
    }
}
