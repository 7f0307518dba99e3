import HTTP
import Model
import Posix

/// The start of a request: parses the head, identifies the client, matches a route and runs the route's steps.
extension Worker where E: ~Copyable {
    mutating func handleClientData(_ slot: ConnectionSlot, _ bytes: UnsafeMutableRawBufferPointer) {
        if grants.hasAnyExpired(at: now), awaitGrant(slot, UnsafeRawBufferPointer(bytes)) { return }
        let client = clients[slot]
        counters.pointee.bytesReceived.increase(by: UInt64(bytes.count))
        if let request = request(on: client) {
            request.pointee.receivedBytes += UInt64(bytes.count)
            if request.pointee.exchange.isTunnel {
                tunnelToBackend(request, UnsafeRawBufferPointer(bytes))
            } else {
                readRequestBody(request, bytes)
            }
            return
        }
        client.pointee.receivedBytes += UInt64(bytes.count)
        switch client.pointee.state {
        case .awaitingProxyHeader: readProxyHeader(slot, client, bytes)
        case .awaitingClientHello: readClientHello(slot, bytes)
        case .detectingProtocol: detectProtocol(slot, client, bytes)
        case .open where client.pointee.longHead.base != nil: collectLongHead(slot, client, bytes)
        case .open: readRequestHead(slot, client, bytes)
        case .lingering: discardLingeringInput(slot, client)
        case .http2, .closing, .closed: break
        }
    }

    mutating func readRequestHead(
        _ slot: ConnectionSlot, _ client: UnsafeMutablePointer<ClientConnection>, _ bytes: UnsafeMutableRawBufferPointer
    ) {
        switch RequestParser.parse(
            bytes, fields: fields, progress: &client.pointee.parseProgress,
            limits: tables.current.pointee.clients.requestHeadLimits)
        {
        case .complete(var head):
            client.pointee.parseProgress = HeadParseProgress()
            if client.pointee.isStream { head.traits.version = .http2 }
            // Enlarge the buffer for rewriting the request head if necessary. Even a head that arrived in one piece can
            // be too long for it, because one receive can deliver more than the I/O engine buffers.
            if head.byteCount > ReceiveBufferLayout.unreadCapacity { scratch.growHead(for: head.byteCount) }
            startRequest(head, slot, client, bytes)
        case .incomplete where bytes.count < ReceiveBufferLayout.unreadCapacity:
            // The timeout runs from the first byte of the head. If each byte restarted it, a client could keep a head
            // open forever.
            if client.pointee.timer != .requestHead { setTimer(.requestHead, slot, clientTimeouts.requestHead) }
            engine.unread(slot, UnsafeRawBufferPointer(bytes))
            engine.receiveMore(slot)
        case .incomplete: collectLongHead(slot, client, bytes)
        case .invalid(let error):
            if error == .invalidTarget, var encoded = buffers.acquire(encodingBackslashesIn: bytes) {
                defer { buffers.release(&encoded) }
                client.pointee.parseProgress = HeadParseProgress()
                return readRequestHead(slot, client, encoded.mutableBytes)
            }
            if client.pointee.isStream { HTTP2FrontendSession.relabelAsHTTP2(in: bytes) }
            rejectInvalidRequestHead(error, slot, UnsafeRawBufferPointer(bytes))
        }
    }

    private mutating func rejectInvalidRequestHead(
        _ error: HTTPError, _ slot: ConnectionSlot, _ bytes: UnsafeRawBufferPointer
    ) {
        counters.pointee.requests.increase()
        let request = allocateRequest(.forUnparsedHead, on: slot, clients[slot])
        recorder.startMalformed(request, head: tables.current.pointee.loggedPart(ofMalformed: bytes))
        let isGRPC = clients[slot].pointee.isStream && LocalResponseFormat.negotiate(inHead: bytes) == .grpc
        request.pointee.response.errorFormat = isGRPC ? .grpc : .text
        handleEvent(.invalidRequest(error), request)
    }

    /// Routes a request whose head has been parsed, identifies its client and starts processing it.
    private mutating func startRequest(
        _ head: RequestHead, _ slot: ConnectionSlot, _ client: UnsafeMutablePointer<ClientConnection>,
        _ received: UnsafeMutableRawBufferPointer
    ) {
        let bytes = UnsafeRawBufferPointer(received)
        counters.pointee.requests.increase()
        counters.pointee.activeRequests.change(by: 1)
        storeScanner.recordActivity()
        storeScanner.markBusy(client)
        let isFirst: Bool = !client.pointee.hasBeenUsed && !client.pointee.isStream && !client.pointee.isSecure
        client.pointee.lastRequestAt = now
        let request = allocateRequest(Exchange(head.traits), on: slot, client)
        request.pointee.startedAt = now
        request.pointee.receivedBytes = client.pointee.receivedBytes
        client.pointee.receivedBytes = 0
        request.pointee.body.decoder = BodyDecoder(head.traits.framing)
        let trustedField = resolveClientAddress(head, request, bytes)
        var trace = RequestTraceContext.decide(
            head, of: bytes, fields, tables.current.pointee.tracing, isTrusted: trustedField != nil, &traceRandom)
        var rejection: ExchangeEvent?
        if tables.current.pointee.routesByHeaders {
            let unrouted = ParsedRequest(head: head, bytes: bytes, trustedField: trustedField, trace: trace)
            var headers = forwarded(unrouted, request).uneditedHeaders(unrouted, scratch)
            rejection = matchRoute(head, request, bytes, headers: &headers)
        } else {
            rejection = matchRoute(head, request, bytes, headers: nil)
        }
        clients[client.pointee.isStream ? client.pointee.parent : slot].pointee.lastRoute = WorkClass.route(of: request)
        if trace.hasContext {
            request.pointee.history.span = trace.startSpan(
                in: bytes, tables.current.pointee.tracing, isTrusted: trustedField != nil,
                isExcluded: request.pointee.skipsAccessLog, &traceRandom)
        }
        let parsed = ParsedRequest(head: head, bytes: bytes, trustedField: trustedField, trace: trace)
        request.pointee.isHTTPS = forwarded(parsed, request).isHTTPS(parsed, fields)
        recorder.startHistory(of: request, parsed, tables.current, scratch: scratch.lines, &buffers)
        // `plan` is nil for a plain route that only names an upstream, so that such requests skip all route policies.
        let plan = request.pointee.plan.flatMap { $0.pointee.features.isEmpty ? nil : $0 }
        if let plan, !prepareSteps(parsed, request, plan) { rejection = .invalidRequest(.headTooLarge) }
        request.pointee.attempts.stickyBackend =
            request.pointee.upstream?.pointee.sticky?.backend(head, of: bytes, fields) ?? -1
        if head.traits.connectionAuth == .ntlm, client.pointee.isStream {
            rejection = .invalidRequest(.ntlmOverHTTP2)
        } else if head.traits.connectionAuth != .none || client.pointee.privateConnection != .none {
            decideSharing(request)
        }
        if isFirst, !tables.current.pointee.clients.mayHalfClose,
            overload.refusesFirstRequest(on: engine.descriptor(slot), at: now)
        {
            rejection = .respondedLocally(.overloaded(.processors))
        }
        detectGRPCAndArmTimeout(head, request, bytes)
        let rest = UnsafeMutableRawBufferPointer(rebasing: received[head.byteCount...])
        if request.pointee.exchange.requestEnded { engine.unread(slot, UnsafeRawBufferPointer(rest)) }
        recorder.startLogEntry(of: request, parsed, fields)
        if let rejection { return respondWithoutBackend(rejection, parsed, request) }
        processRequest(parsed, request, plan, rest: rest)
    }

    /// Applies the route's policies, such as authentication and rate limits, and then forwards, suspends or responds to
    /// the request. This runs again each time a suspended request resumes.
    ///
    /// - Parameters:
    ///   - plan: The route's compiled policies, or nil if the route only names an upstream.
    ///   - rest: The bytes that arrived after the head.
    mutating func processRequest(
        _ parsed: ParsedRequest, _ request: UnsafeMutablePointer<Request>, _ plan: UnsafePointer<RoutePlan>?,
        rest: UnsafeMutableRawBufferPointer
    ) {
        switch runSteps(parsed, request, plan) {
        case .next where request.pointee.cacheStatus == .hit && overload.refusesHit(request, in: cache),
            .sendFile where overload.refusesFile(request, in: files):
            respondWithoutBackend(.shortOfMemory, parsed, request)
        case .next where request.pointee.cacheStatus == .hit: respondFromCache(request)
        case .next where overload.refuses(request): respondWithoutBackend(.shortOfMemory, parsed, request)
        case .next: sendToUpstream(parsed, request, plan, rest: rest)
        case .suspend(let suspension): suspend(request, as: suspension, parsed, rest: UnsafeRawBufferPointer(rest))
        case .sendFile: sendFile(request)
        case .respond(let event): respondWithoutBackend(event, parsed, request)
        case .respondWithLines(let response, let lines):
            request.pointee.replayBuffer = buffers.acquire(copying: lines)
            respondWithoutBackend(.respondedLocally(response), parsed, request)
        }
    }

    @inline(never)
    private mutating func respondWithoutBackend(
        _ event: ExchangeEvent, _ parsed: ParsedRequest, _ request: UnsafeMutablePointer<Request>
    ) {
        request.pointee.response.errorFormat = .negotiate(inHead: parsed.bytes)
        // A route's error pages and header edits may use variables.
        if request.pointee.variables == nil { _ = saveVariables(parsed, request) }
        perform(request.pointee.exchange.handle(event), request)
    }

    /// Writes the request for backends, mirrors it if the route says so, and starts its first attempt.
    @inline(__always)
    private mutating func sendToUpstream(
        _ parsed: ParsedRequest, _ request: UnsafeMutablePointer<Request>, _ plan: UnsafePointer<RoutePlan>?,
        rest: UnsafeMutableRawBufferPointer
    ) {
        guard let upstream = request.pointee.upstream else {
            return respondWithoutBackend(.unroutable, parsed, request)
        }
        if request.pointee.upstreamNeedsVariables, request.pointee.variables == nil, !saveVariables(parsed, request) {
            return respondWithoutBackend(.invalidRequest(.headTooLarge), parsed, request)
        }
        if !request.pointee.exchange.requestEnded,
            let medium = request.pointee.bodyMedium(parsed, fields, arrivedBytes: rest.count, bodyBuffers.storage)
        {
            return startBufferingRequest(parsed, request, for: upstream, in: medium, rest: rest)
        }
        if request.pointee.exchange.requestEnded, !sendContinueIfExpected(request) {
            return handleEvent(.clientLost, request)
        }
        var actions = ExchangeActions.connect
        if !buildBackendRequest(parsed, request, plan, for: upstream) {
            actions = request.pointee.exchange.handle(.invalidRequest(.headTooLarge))
        } else if !request.pointee.exchange.requestEnded, !rest.isEmpty {
            actions = bufferEarlyBody(request, rest, actions)
        }
        if let plan, plan.pointee.features.contains(.mirror), !parsed.head.traits.wantsUpgrade {
            request.pointee.isMirrorPending = true
            startMirror(request)
        }
        perform(actions, request)
    }

    /// Marks a gRPC call as such, and arms the total timeout: that of the upstream, or the call's `grpc-timeout` if that
    /// is shorter.
    @inline(__always)
    private mutating func detectGRPCAndArmTimeout(
        _ head: RequestHead, _ request: UnsafeMutablePointer<Request>, _ bytes: UnsafeRawBufferPointer
    ) {
        var total = request.pointee.upstream?.pointee.timeouts.total
        if let call = GRPCRequestInfo(head, of: bytes, fields) {
            request.pointee.isGRPC = true
            if head.traits.version == .http2, let upstream = request.pointee.upstream {
                clients[request.pointee.client].pointee.callIdleTimeout = upstream.pointee.timeouts.idle
            }
            if let timeout = call.timeout { total = min(timeout, total ?? timeout) }
        }
        if let total { armTotalTimeout(request, after: total) }
    }

    /// Matches the request against the current routing table, and stores its plan and upstream. The
    /// table then stays alive until the request is released.
    ///
    /// - Returns: A rejection if a backend could interpret the path as that of a route with stricter access rules.
    private mutating func matchRoute(
        _ head: RequestHead, _ request: UnsafeMutablePointer<Request>, _ bytes: UnsafeRawBufferPointer,
        headers: UnsafeMutablePointer<BackendRequestHeaders>?
    ) -> ExchangeEvent? {
        let table = tables.current
        table.pointee.activeRequests += 1
        let listener = clients[request.pointee.client].pointee.listenerNameHash
        let decision = table.pointee.route(
            head, of: bytes, fields, listener: listener, client: request.pointee.clientAddress, headers: headers)
        let plan = decision.map { table.pointee.plans[Int($0.planIndex)] } ?? table.pointee.unmatchedPlan
        prefetch(plan, cacheLines: 4)
        request.pointee.attempts.table = table
        request.pointee.plan = plan
        request.pointee.planIndex = decision?.planIndex ?? -1
        request.pointee.attempts.upstreamIndex = plan?.pointee.target ?? -1
        return decision?.conflict == nil ? nil : .respondedLocally(.ambiguousRequest)
    }

    /// Determines the client's address, using the forwarding fields if the peer is a trusted proxy.
    ///
    /// - Returns: The forwarding field that is trusted from this peer, or nil if the peer is not a trusted proxy.
    @inline(__always)
    private func resolveClientAddress(
        _ head: RequestHead, _ request: UnsafeMutablePointer<Request>, _ bytes: UnsafeRawBufferPointer
    ) -> ClientAddressField? {
        let client = clients[request.pointee.client]
        let (peer, proxies) = (
            client.pointee.peer.ip, tables.current.pointee.clients.proxies(of: client.pointee.listenerNameHash)
        )
        guard let field = proxies.trustedField(of: peer) else { return nil }
        if servesPeers {
            // The node that fetches from this node's cache has already resolved the client's address. Its
            // X-Forwarded-For may start with anything that the client wrote, so use X-Real-IP.
            request.pointee.clientAddress = ClientAddressResolver.realIP(bytes, fields, count: head.fieldCount) ?? peer
            return field
        }
        request.pointee.clientAddress = proxies.client(behind: peer, bytes, fields, count: head.fieldCount)
        return field
    }

    /// Writes the request head for backends into `replayBuffer`, where it stays until a response arrives. Returns false
    /// if the head is too long.
    mutating func buildBackendRequest(
        _ parsed: ParsedRequest, _ request: UnsafeMutablePointer<Request>, _ plan: UnsafePointer<RoutePlan>?,
        for upstream: UnsafePointer<CompiledUpstream>
    ) -> Bool {
        // A backend's address is needed here only as the Host of a request that names none. If the upstream has no
        // backend yet, a request with a Host can still be written and wait for one. A request without a Host is not
        // written, and fails when its attempt finds no backend.
        if parsed.head.authority.isEmpty, upstream.pointee.backends.isEmpty { return true }
        guard let head = forwarded(parsed, request).writeHead(parsed, plan, for: upstream, fields, cache, scratch)
        else {
            return false
        }
        request.pointee.replayBuffer = buffers.acquire(copying: head)
        return true
    }

    @inline(__always)
    mutating func releaseReplayBuffer(_ request: UnsafeMutablePointer<Request>) {
        buffers.release(&request.pointee.replayBuffer)
        if request.pointee.body.buffer != nil { releaseBufferedBodyIfSent(request) }
    }
}
