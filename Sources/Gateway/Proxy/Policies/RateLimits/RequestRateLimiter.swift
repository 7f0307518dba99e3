import HTTP
import Posix
import Synchronization

/// How far one request has come through the rate limits of its route.
struct RateLimitProgress {
    /// How many requests a limit admits in the given time, for the `RateLimit` field of the response.
    fileprivate struct Remainder {
        var time: Nanoseconds
        var requests: UInt32
        /// The index of the limit among those of the route.
        var rule: UInt8
    }

    /// The number of the route's rate limits that have admitted the request.
    fileprivate var passed: UInt8 = 0
    /// The decision of the next rate limit, if the request was suspended to wait for it.
    fileprivate var decision = RateLimitDecision.unknown
    /// The keys under which concurrency limits count this request until it ends, followed by zeros. There is room for
    /// `GatewayLimits.concurrencyLimitsPerRequest`.
    fileprivate var concurrencyKeys: (UInt64, UInt64, UInt64) = (0, 0, 0)
    fileprivate var remainder: Remainder?

    func hasUndecidedLimit(below end: Int) -> Bool { Int(passed) < end }

    /// Records the decision for which the request was suspended.
    mutating func record(_ decision: RateLimitDecision) { self.decision = decision }

    /// Writes the `RateLimit` fields of the limit that had the fewest requests left when it admitted the request.
    @inline(__always)
    func writeFields(of plan: UnsafePointer<RoutePlan>?, to output: inout HeadWriter) {
        guard let remainder else { return }
        plan?.pointee.limits?.pointee.rules[Int(remainder.rule)].writeFields(
            remaining: remainder.requests, for: remainder.time, to: &output)
    }
}

/// Applies the rate limits of routes to one worker's requests. A request over a limit is rejected. If another node owns
/// the buckets, the request may be suspended until that node lends quota.
struct RequestRateLimiter: ~Copyable {
    private let limiter: RateLimiter
    /// The buckets of `limiter`, which all workers share.
    private let store: RateLimitStore
    private var random: RandomSource

    init(_ limiter: RateLimiter, seed: UInt64) {
        self.limiter = limiter
        store = limiter.store
        random = RandomSource(seed: seed)
    }

    /// Applies the limits with an index below `end` that the request has not passed yet.
    @inline(__always)
    mutating func apply(
        _ limits: CompiledRateLimits, upTo end: Int, to forwarded: ForwardedRequest, _ parsed: ParsedRequest,
        _ fields: borrowing HeaderFieldTable, _ scratch: borrowing HeadScratchBuffers,
        _ suspension: SuspendedRequestHandle, at now: Instant
    ) -> StepResult {
        let request = forwarded.request
        while request.pointee.steps.rateLimits.hasUndecidedLimit(below: end) {
            let rule = limits.rules[Int(request.pointee.steps.rateLimits.passed)]
            guard rule.applies(to: request.pointee.steps.authentication.consumer) else {
                request.pointee.steps.rateLimits.passed += 1
                continue
            }
            let header = Self.keyHeader(of: rule, forwarded, parsed, fields, scratch)
            let bucket = Self.bucket(of: rule, header, request, at: now)
            var decision = request.pointee.steps.rateLimits.decision
            request.pointee.steps.rateLimits.decision = .unknown
            if decision == .unknown { decision = acquire(rule, bucket, &request.pointee.steps.rateLimits, at: now) }
            switch decision {
            case .admitted:
                if rule.isAdvertised { recordRemainder(of: bucket, in: &request.pointee.steps.rateLimits, at: now) }
                // Sampling one admitted request in 16 is enough for the report of the busiest rate limit keys.
                if random.next() & 15 == 0 {
                    recordBusyKey(rule, bucket.key, requests: 16, refused: 0, header, request, using: scratch.lines)
                }
            case .refused(let wait):
                rule.refused.pointee.add(1, ordering: .relaxed)
                recordBusyKey(rule, bucket.key, requests: 1, refused: 1, header, request, using: scratch.lines)
                if rule.isDryRun { break }
                return refuse(forwarded, retryAfter: wait, limits, upTo: end, parsed, fields, scratch, at: now)
            case .unknown:
                guard let settings = bucket.settings else { break }
                let check = PendingRateLimitCheck(key: bucket.key, settings: settings, waiter: suspension)
                if limiter.submit(check) { return .suspend(suspension) }
            }
            request.pointee.steps.rateLimits.passed += 1
        }
        return .next
    }

    @inline(__always)
    func end(_ request: UnsafeMutablePointer<Request>) {
        var keys: (UInt64, UInt64, UInt64) = request.pointee.steps.rateLimits.concurrencyKeys
        while keys.0 != 0 {
            store.releaseConcurrent(keys.0)
            keys = (keys.1, keys.2, 0)
        }
    }

    @inline(__always)
    private func acquire(
        _ rule: CompiledRateLimit, _ bucket: RateLimitBuckets.Bucket, _ progress: inout RateLimitProgress,
        at now: Instant
    ) -> RateLimitDecision {
        if rule.maxConcurrent > 0 {
            guard store.acquireConcurrent(bucket.key, limit: rule.maxConcurrent, at: now) else {
                return .refused(.zero)
            }
            progress.concurrencyKeys = (bucket.key, progress.concurrencyKeys.0, progress.concurrencyKeys.1)
        }
        guard let settings = bucket.settings else { return .admitted }
        var hasChanged = false
        let decision = store.acquire(bucket.key, settings, at: now, needsSync: &hasChanged)
        if hasChanged { limiter.scheduleSync() }
        return decision
    }

    /// Responds with 429, and names the limit with the longest wait, because an earlier retry would fail too. Limits
    /// from `end` on are left out, since their key is known only after authentication. Those that the request has passed
    /// are refunded, so that it does not count against them.
    private func refuse(
        _ forwarded: ForwardedRequest, retryAfter wait: Nanoseconds, _ limits: CompiledRateLimits, upTo end: Int,
        _ parsed: ParsedRequest, _ fields: borrowing HeaderFieldTable, _ scratch: borrowing HeadScratchBuffers,
        at now: Instant
    ) -> StepResult {
        let request = forwarded.request
        let refusing = Int(request.pointee.steps.rateLimits.passed)
        var longest = (rule: limits.rules[refusing], wait: wait)
        for index in 0..<end where index != refusing && !limits.rules[index].isDryRun {
            let rule = limits.rules[index]
            guard rule.applies(to: request.pointee.steps.authentication.consumer) else { continue }
            let bucket = Self.bucket(
                of: rule, Self.keyHeader(of: rule, forwarded, parsed, fields, scratch), request, at: now)
            guard let settings = bucket.settings else { continue }
            if index < refusing {
                store.refund(bucket.key, settings)
            } else {
                let state = store.state(of: bucket.key, at: now)
                let wait = settings.wait(until: state.fullAt, at: state.now)
                if wait > longest.wait { longest = (rule, wait) }
            }
        }
        request.pointee.steps.rateLimits.remainder = nil
        request.pointee.history.note = longest.rule.name
        var output = scratch.responseLines
        longest.rule.writeRefusalFields(retryAfter: longest.wait, to: &output)
        return .respond(with: .rateLimited, adding: output)
    }

    /// Remembers what the current limit has left, if that is less than the route's earlier limits have.
    @inline(__always)
    private func recordRemainder(
        of bucket: RateLimitBuckets.Bucket, in progress: inout RateLimitProgress, at now: Instant
    ) {
        guard let settings = bucket.settings else { return }
        let (fullAt, now) = store.state(of: bucket.key, at: now)
        // On a node that borrows quota, the bucket may not include this request yet.
        let requests = min(settings.remainingRequests(until: fullAt, at: now), settings.burst - 1)
        guard requests < progress.remainder?.requests ?? .max else { return }
        progress.remainder = .init(
            time: settings.timeToReset(fullAt, at: now), requests: requests, rule: progress.passed)
    }

    private func recordBusyKey(
        _ rule: CompiledRateLimit, _ key: UInt64, requests: Float, refused: Float, _ header: UnsafeRawBufferPointer?,
        _ request: UnsafeMutablePointer<Request>, using buffer: UnsafeMutableRawBufferPointer
    ) {
        var output = HeadWriter(buffer)
        rule.writeSubject(header: header, from: request.pointee.clientAddress, Self.namedConsumer(request), to: &output)
        limiter.busyKeys.record(key, requests: requests, refused: refused, output.bytes ?? .empty)
    }

    // MARK: - Keys

    @inline(__always)
    private static func bucket(
        of rule: CompiledRateLimit, _ header: UnsafeRawBufferPointer?, _ request: UnsafeMutablePointer<Request>,
        at now: Instant
    ) -> RateLimitBuckets.Bucket {
        rule.bucket(header: header, from: request.pointee.clientAddress, namedConsumer(request), at: now)
    }

    /// Returns the request's consumer, unless an auth server has admitted the client without naming it. Such clients all
    /// have the provider's name instead of PROVIDER/NAME, and must not share one bucket.
    @inline(__always)
    private static func namedConsumer(_ request: UnsafeMutablePointer<Request>) -> UnsafePointer<CompiledAPIConsumer>? {
        let consumer = request.pointee.steps.authentication.consumer
        let isStored = request.pointee.steps.authentication.token == nil
        return isStored || consumer?.pointee.name.contains(.slash) == true ? consumer : nil
    }

    /// Returns the header value by which a rate limit counts, or nil if there is none. The value is valid until
    /// `scratch.head` is next written.
    @inline(__always)
    private static func keyHeader(
        of rule: CompiledRateLimit, _ forwarded: ForwardedRequest, _ parsed: ParsedRequest,
        _ fields: borrowing HeaderFieldTable, _ scratch: borrowing HeadScratchBuffers
    ) -> UnsafeRawBufferPointer? {
        guard let name = rule.headerName else { return nil }
        let bytes = parsed.bytes
        // Beside a forwarded token, the dropped `Authorization` fields are those that were not verified.
        let token = forwarded.request.pointee.steps.authentication.forwardedToken
        if !token.isEmpty, name.equalsIgnoringCase(HeadByteRange(offset: 0, count: name.count), "authorization") {
            return token
        }
        // A header that is already marked as dropped is a credential that authentication has verified. The backend does
        // not get it, but it can still serve as the rate limit key.
        for index in 0..<parsed.head.fieldCount
        where fields[index].known == .dropped && bytes.equalsIgnoringCase(fields[index].name, name) {
            // Leave the authentication scheme out of the rate limit key, because `Bearer` is case-insensitive and would
            // give one token several keys.
            let value = bytes[fields[index].value.range]
            let start = value.lastIndex { $0.isWhitespace }.map { $0 + 1 } ?? value.startIndex
            return UnsafeRawBufferPointer(rebasing: value[start...])
        }
        var headers = forwarded.backendHeaders(parsed, scratch)
        return headers.firstValue(of: name, fields)
    }
}
