import HTTP
import Model
import Posix

/// Carries out the steps that decide whether a request goes to a backend. `runSteps` has their order.
extension Worker: RequestStepRunner where E: ~Copyable {
    @inline(__always)
    mutating func run(_ step: RequestStep, _ parsed: ParsedRequest, _ request: UnsafeMutablePointer<Request>)
        -> StepResult
    {
        switch step {
        case .checks:
            let client = clients[request.pointee.client]
            let checks = RequestChecks(
                request.pointee.plan, gatewayBodyLimit: tables.current.pointee.clients.maxBodyBytes,
                redirect: listeners.redirect(of: client, parsed))
            let isMisdirected = client.pointee.isSecure && isMisdirected(parsed, request)
            return checks.check(parsed, isMisdirected: isMisdirected, lines: scratch.responseLines) {
                forwarded(parsed, request).reportedScheme(parsed, fields)
            }
        case .addresses(let rules): return rules.pointee.check(request.pointee.clientAddress)
        case .clientSubjects(let rules): return rules.pointee.check(engine.identity(request.pointee.client))
        case .rateLimits(let limits, let end): return applyRateLimits(limits, upTo: end, parsed, request)
        case .preflight(let cors): return cors.pointee.respondToPreflight(parsed, fields, lines: scratch.responseLines)
        case .authentication(let access): return authenticate(access, parsed, request)
        case .responseSource(let source): return respond(from: source, parsed, request)
        case .cacheLookup(let rules): return lookUpCache(rules.pointee, parsed, request)
        case .cacheInvalidation:
            if tables.current.pointee.usesCache, CacheInvalidation.isNeeded(for: parsed.head) {
                cache.startInvalidation(by: request, parsed, fields, scratch: scratch.response, &buffers)
            }
            return .next
        case .connectionLimit: return limitRequestsPerAddress(request)
        }
    }

    @inline(never)
    private mutating func applyRateLimits(
        _ limits: UnsafePointer<CompiledRateLimits>, upTo end: Int, _ parsed: ParsedRequest,
        _ request: UnsafeMutablePointer<Request>
    ) -> StepResult {
        guard request.pointee.steps.rateLimits.hasUndecidedLimit(below: end) else { return .next }
        let suspension = makeSuspension(of: request)
        return rateLimiter.apply(
            limits.pointee, upTo: end, to: forwarded(parsed, request), parsed, fields, scratch, suspension, at: now)
    }

    @inline(never)
    private mutating func respond(
        from source: UnsafePointer<ResponseSource>, _ parsed: ParsedRequest, _ request: UnsafeMutablePointer<Request>
    ) -> StepResult {
        source.pointee.respond(request.pointee.variables, lines: scratch.responseLines) {
            findFile(in: $0, parsed, request)
        }
    }

    /// Counts a request from a trusted proxy against the connection limit of its own client's address. Other
    /// connections were counted when they were accepted.
    @inline(__always)
    func limitRequestsPerAddress(_ request: UnsafeMutablePointer<Request>) -> StepResult {
        if clients[request.pointee.client].pointee.isPeerCounted { return .next }
        let limit = tables.current.pointee.clients.maxConnectionsPerAddress
        request.pointee.isAddressCounted = admission.tryAcquire(from: request.pointee.clientAddress, limit: limit)
        return request.pointee.isAddressCounted ? .next : .respond(with: .tooManyConnections)
    }

    @inline(__always)
    func forwarded(_ parsed: ParsedRequest, _ request: UnsafeMutablePointer<Request>) -> ForwardedRequest {
        let client = clients[request.pointee.client]
        return ForwardedRequest(
            request, on: client, trustedField: parsed.trustedField, tables.current,
            identity: client.pointee.isSecure ? engine.identity(request.pointee.client) : .none,
            isFromCachePeer: servesPeers)
    }

    /// Chooses the upstream of a traffic split, negotiates compression, and saves the variables that the route's
    /// templates need. Returns false if the head is too long for that.
    @inline(never)
    mutating func prepareSteps(
        _ parsed: ParsedRequest, _ request: UnsafeMutablePointer<Request>, _ plan: UnsafePointer<RoutePlan>
    ) -> Bool {
        if let split = plan.pointee.split {
            let known = split.pointee.clientID(request.pointee.clientAddress, parsed.head, of: parsed.bytes, fields)
            let id = known ?? WeightedSplit.newClientID(traceRandom.nextSpanID())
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
        guard let variables = forwarded(parsed, request).writeVariables(parsed, fields, scratch) else { return false }
        request.pointee.steps.variablesBuffer = buffers.acquire(copying: variables)
        return true
    }

    /// Releases what the route's policies hold for the lifetime of the request: its template variables, verified token,
    /// cache state and concurrency count.
    @inline(__always)
    mutating func releaseStepState(_ request: UnsafeMutablePointer<Request>) {
        buffers.release(&request.pointee.steps.variablesBuffer)
        buffers.release(&request.pointee.steps.script)
        request.pointee.steps.authentication.token.take()?.release()
        buffers.release(&request.pointee.steps.authentication.responseLines)
        buffers.release(&request.pointee.steps.authentication.signInLinks)
        if request.pointee.cacheStatus != .none { cache.end(request, &buffers, at: now) }
        if request.pointee.steps.hasFileContext { files.end(request) }
        rateLimiter.end(request)
    }
}
