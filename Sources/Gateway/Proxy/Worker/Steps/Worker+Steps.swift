import HTTP
import Model
import Posix

/// The sequence of policy steps, such as authentication, rate limits and the cache, that decide whether a request goes
/// to a backend.
extension Worker where E: ~Copyable {
    /// Runs the route's policy steps in order, until one of them responds or suspends the request. For security, the
    /// order is the same for all routes: no content is served, whether fixed, cached or from a backend, before access
    /// has been granted.
    ///
    /// - Parameter plan: The route's compiled policies, or nil if the route only names an upstream.
    @inline(__always)
    mutating func runSteps(
        _ parsed: ParsedRequest, _ request: UnsafeMutablePointer<Request>, _ plan: UnsafePointer<RoutePlan>?
    ) -> StepResult {
        var result = checkRequest(parsed, request, plan)
        if let plan {
            if result.isNext, let rules = plan.pointee.addresses { result = checkClientAddress(rules, request) }
            // Limits by address come before authentication, so that they also slow down guessing. The others follow it.
            if result.isNext, let limits = plan.pointee.limits {
                result = applyRateLimits(limits.pointee, upTo: limits.pointee.addressRuleCount, parsed, request)
            }
            if result.isNext, let cors = plan.pointee.cors { result = respondToPreflight(cors, parsed, request) }
            if result.isNext, let access = plan.pointee.access { result = authenticate(access, parsed, request) }
            if result.isNext, let limits = plan.pointee.limits {
                result = applyRateLimits(limits.pointee, upTo: limits.pointee.rules.count, parsed, request)
            }
            if result.isNext, let source = plan.pointee.responseSource {
                result = respond(from: source, parsed, request)
            }
            if result.isNext, let cache = plan.pointee.cache { result = lookUpCache(cache.pointee, parsed, request) }
        }
        if result.isNext, tables.current.pointee.usesCache, CacheInvalidation.isNeeded(for: parsed.head) {
            cache.startInvalidation(by: request, parsed, fields, scratch: scratch.response, &buffers)
        }
        if result.isNext { result = limitRequestsPerAddress(request) }
        if result.isNext, request.pointee.cacheStatus == .hit { result = .respond(.servedFromCache) }
        return result
    }

    /// Chooses the upstream of a traffic split, negotiates compression, and saves the variables that the route's
    /// templates need. Returns false if the head is too long for that.
    @inline(never)
    mutating func prepareSteps(
        _ parsed: ParsedRequest, _ request: UnsafeMutablePointer<Request>, _ plan: UnsafePointer<RoutePlan>
    ) -> Bool {
        if let split = plan.pointee.split {
            let known = split.pointee.clientID(request.pointee.clientAddress, parsed.head, of: parsed.bytes, fields)
            let id = known ?? traceRandom.nextSpanID()
            if known == nil { request.pointee.steps.newSplitID = id }
            request.pointee.attempts.upstreamIndex = split.pointee.target(for: id)
        }
        if let compression = plan.pointee.compression {
            request.pointee.response.coding = compression.pointee.coding(for: parsed.head, of: parsed.bytes, fields)
        }
        if plan.pointee.features.isDisjoint(with: [.variables, .rewrite]) { return true }
        guard saveVariables(parsed, request) else { return false }
        // A client must not be able to make the response lose its headers by sending long values for placeholders.
        guard request.pointee.steps.variablesBuffer.bytes.count > 1024, let headers = plan.pointee.responseHeaders,
            let variables = request.pointee.variables
        else { return true }
        return headers.pointee.fit(variables, into: scratch.lines)
    }

    /// Copies the request's variables out of its head. Returns false if they do not fit.
    mutating func saveVariables(_ parsed: ParsedRequest, _ request: UnsafeMutablePointer<Request>) -> Bool {
        let headers = request.pointee.plan?.pointee.captures == nil ? nil : uneditedHeaders(parsed, request)
        let count = RequestVariables.write(
            parsed.head, of: parsed.bytes, fields, parsed.trace, for: request.pointee.plan,
            client: request.pointee.clientAddress, isSecure: isHTTPS(parsed, request), headers: headers,
            into: scratch.head)
        guard let count else { return false }
        request.pointee.steps.variablesBuffer = buffers.acquire(
            copying: UnsafeRawBufferPointer(rebasing: scratch.head[..<count]))
        return true
    }

    /// Releases what the route's policies hold for the lifetime of the request: its template variables, verified token,
    /// cache state and concurrency count.
    @inline(__always)
    mutating func releaseStepState(_ request: UnsafeMutablePointer<Request>) {
        buffers.release(&request.pointee.steps.variablesBuffer)
        request.pointee.steps.authentication.token.take()?.release()
        buffers.release(&request.pointee.steps.authentication.responseLines)
        if request.pointee.cacheStatus != .none { cache.end(request, &buffers, at: now) }
        if request.pointee.steps.hasFileContext { files.end(request) }
        let key = request.pointee.steps.rateLimits.concurrencyKey
        if key != 0 { rateLimitStore.releaseConcurrent(key) }
    }
}
