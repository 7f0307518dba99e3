import Posix
import Synchronization

/// The rate limit step. A request over a limit is rejected. If another node owns the counter, the request may be
/// suspended until that node decides.
extension Worker where E: ~Copyable {
    /// Applies the route's rate limits with an index below `end` that the request has not passed yet.
    ///
    /// - Returns: The rejection, or nil if the request is admitted or suspended.
    @inline(never)
    mutating func takeLimits(
        _ limits: RateLimitRules, upTo end: Int, _ head: RequestHead, _ request: UnsafeMutablePointer<Request>,
        _ bytes: UnsafeRawBufferPointer, _ trustedField: ClientAddressField?, _ trace: RequestTrace
    ) -> ExchangeEvent? {
        while Int(request.pointee.limitsPassed) < end {
            let rule = limits.rules[Int(request.pointee.limitsPassed)]
            let header = countedHeader(rule, head, request, bytes, trustedField, trace)
            let key = rule.key(header: header, from: request.pointee.address, request.pointee.consumer)
            var decision = request.pointee.limitDecision
            request.pointee.limitDecision = .unknown
            if decision == .unknown { decision = decide(rule, key, request) }
            switch decision {
            case .admitted:
                // Sampling one admitted request in 16 is enough to find the busiest keys.
                if random.next() & 15 == 0 { note(rule, key, requests: 16, refused: 0, header, request) }
            case .refused(let wait):
                rule.refused.pointee.add(1, ordering: .relaxed)
                note(rule, key, requests: 1, refused: 1, header, request)
                if rule.isDryRun { break }
                giveBack(limits, head, request, bytes, trustedField, trace)
                var output = answerLines
                rule.write(after: wait, to: &output)
                return keep(output, request, for: .rateLimited)
            case .unknown:
                guard let settings = rule.settings else { break }
                let ask = PendingRateLimitCheck(key: key, settings: settings, waiter: beginPause(request))
                if options.limiter.ask(ask) { return nil }
                request.pointee.wait = Request.WaitState()
            }
            request.pointee.limitsPassed += 1
        }
        return nil
    }

    /// Returns the header value by which a rate limit counts, or nil if there is none. The value is valid until
    /// `headBuffer` is next written.
    @inline(__always)
    private func countedHeader(
        _ rule: RateLimitRule, _ head: RequestHead, _ request: UnsafeMutablePointer<Request>,
        _ bytes: UnsafeRawBufferPointer, _ trustedField: ClientAddressField?, _ trace: RequestTrace
    ) -> UnsafeRawBufferPointer? {
        guard let name = rule.headerName else { return nil }
        // So far only authentication has dropped a field. The backend does not get that credential, but the gateway has
        // verified it, so it can serve as the key.
        for index in 0..<head.fieldCount where fields[index].known == .dropped && bytes.equals(fields[index].name, name)
        {
            // Leave out the authentication scheme, because `Bearer` is case-insensitive and would give one token
            // several keys.
            let value = bytes[fields[index].value.range]
            let start = value.lastIndex { $0.isWhitespace }.map { $0 + 1 } ?? value.startIndex
            return UnsafeRawBufferPointer(rebasing: value[start...])
        }
        var headers = backendHeaders(head, request, bytes, trustedField, trace)
        return headers.firstValue(of: name, fields)
    }

    @inline(__always)
    private mutating func decide(
        _ rule: RateLimitRule, _ key: UInt64, _ request: UnsafeMutablePointer<Request>
    ) -> RateLimitDecision {
        if rule.concurrent > 0 {
            guard limits.enter(key, limit: rule.concurrent, at: now) else { return .refused(.zero) }
            request.pointee.countedKey = key
        }
        guard let settings = rule.settings else { return .admitted }
        var isNews = false
        let decision = limits.take(key, settings, at: now, isNews: &isNews)
        if isNews { options.limiter.noteChange() }
        return decision
    }

    /// Refunds the rate limits that the request has already passed, so that a request rejected by one limit does not
    /// count against the others.
    private func giveBack(
        _ limits: RateLimitRules, _ head: RequestHead, _ request: UnsafeMutablePointer<Request>,
        _ bytes: UnsafeRawBufferPointer, _ trustedField: ClientAddressField?, _ trace: RequestTrace
    ) {
        for rule in limits.rules[..<Int(request.pointee.limitsPassed)] where !rule.isDryRun {
            guard let settings = rule.settings else { continue }
            let header = countedHeader(rule, head, request, bytes, trustedField, trace)
            self.limits.giveBack(
                rule.key(header: header, from: request.pointee.address, request.pointee.consumer), settings)
        }
    }

    private func note(
        _ rule: RateLimitRule, _ key: UInt64, requests: Float, refused: Float, _ header: UnsafeRawBufferPointer?,
        _ request: UnsafeMutablePointer<Request>
    ) {
        var output = HeadWriter(linesBuffer)
        rule.writeSubject(header: header, from: request.pointee.address, request.pointee.consumer, to: &output)
        let subject = UnsafeRawBufferPointer(rebasing: linesBuffer[..<(output.count ?? 0)])
        options.limiter.busy.note(key, requests: requests, refused: refused, subject)
    }

    /// Releases what the route's steps hold for the lifetime of the request: its variables, token, cache state and
    /// concurrency count.
    @inline(never)
    mutating func endSteps(_ request: UnsafeMutablePointer<Request>) {
        keptRequests.giveBack(&request.pointee.facts)
        request.pointee.token?.release()
        request.pointee.token = nil
        if request.pointee.cacheUse != .none { endCourse(request) }
        if request.pointee.countedKey != 0 { limits.leave(request.pointee.countedKey) }
    }
}
