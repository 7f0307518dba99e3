import Posix

/// Forward authentication: a subrequest to an external server decides whether a request is admitted. The request is
/// suspended meanwhile. The outcome never affects the health of that server.
extension Worker where E: ~Copyable {
    /// Starts the forward-auth subrequest and suspends the request. Returns false if the subrequest cannot be started.
    @inline(never)
    mutating func ask(
        _ forward: ForwardAuthRules, _ access: AccessRules, _ head: RequestHead, _ request: UnsafeMutablePointer<Request>,
        _ bytes: UnsafeRawBufferPointer
    ) -> Bool {
        guard let table = request.pointee.table, let facts = request.pointee.knownFacts, forward.target >= 0 else {
            return false
        }
        let route = table.pointee.targets.baseAddress! + Int(forward.target)
        let hash = StableHash.hash(request.pointee.address)
        guard let choice = route.pointee.pick(clientHash: hash, random: &random, tried: TriedBackends(), now: now)
        else { return false }
        let backend = route.pointee.backends[Int(choice)]
        let count = forward.writeQuestion(
            head, of: bytes, fields, facts, access.statements, backend: backend.address, into: headBuffer)
        guard let count,
            let slot = try? dial(backend, route.pointee.timeouts.connect, for: request, after: .empty)
        else { return false }
        let upstream = upstreams[slot]
        upstream.pointee.state = .asking
        upstream.pointee.question = beginPause(request).number
        upstream.pointee.longHead = keptRequests.hold(copyOf: UnsafeRawBufferPointer(rebasing: headBuffer[..<count]))
        return true
    }

    mutating func questionConnected(_ slot: ConnectionSlot) {
        let upstream = upstreams[slot]
        upstream.pointee.beginExchange(.asking)
        setTimer(.responseHead, upstream: slot, ForwardAuthRules.patience)
        engine.receive(slot, limit: ScratchBuffer.headCapacity)
        // The engine buffers whatever the kernel does not accept at once, so the subrequest can be released afterwards.
        _ = engine.send(slot, upstream.pointee.longHead.bytes)
        keptRequests.giveBack(&upstream.pointee.longHead)
    }

    /// Parses the forward-auth response head and acts on its status. The body is ignored.
    mutating func questionAnswered(_ slot: ConnectionSlot, _ bytes: UnsafeMutableRawBufferPointer) {
        let (upstream, source) = (upstreams[slot], UnsafeRawBufferPointer(bytes))
        let limits = tables.current.pointee.clients.responseHead
        switch ResponseParser.parse(
            source, to: .get, fields: fields, progress: &upstream.pointee.parse, limits: limits)
        {
        case .incomplete where bytes.count < ScratchBuffer.unreadCapacity:
            engine.unread(slot, source)
            engine.receiveMore(slot)
        case .incomplete, .invalid: endQuestion(slot, .unverifiable)
        case .complete(let head) where head.traits.isInterim:
            upstream.pointee.parse = ParseProgress()
            let rest = UnsafeMutableRawBufferPointer(rebasing: bytes[head.byteCount...])
            if rest.isEmpty { engine.receive(slot, limit: ScratchBuffer.headCapacity) } else { questionAnswered(slot, rest) }
        case .complete(let head):
            switch head.traits.status {
            case 200..<300:
                let told = identity(head, source, toldTo: upstream)
                endQuestion(slot, told == nil ? .unverifiable : .unknown, told)
            case 300..<400, 401: endQuestion(slot, .unauthenticated)
            case 403: endQuestion(slot, .forbidden)
            case _: endQuestion(slot, .unverifiable)
            }
        }
    }

    private func identity(
        _ head: ResponseHead, _ source: UnsafeRawBufferPointer,
        toldTo upstream: UnsafeMutablePointer<BackendConnection>
    ) -> AuthenticatedIdentity? {
        let request = requests[upstream.pointee.request]
        guard request.pointee.wait.pause == upstream.pointee.question, request.pointee.client != .none,
            let forward = request.pointee.plan?.pointee.access?.pointee.forward
        else { return nil }
        return forward.pointee.identity(in: head, source, fields)
    }

    /// Closes the forward-auth connection and resumes the request with `verdict`.
    ///
    /// - Parameter identity: The authenticated identity. Pass it only for an admitted request that has not ended.
    mutating func endQuestion(_ slot: ConnectionSlot, _ verdict: ForwardAuthVerdict, _ identity: AuthenticatedIdentity? = nil) {
        let upstream = upstreams[slot]
        let paused = SuspendedRequest(
            worker: index, request: upstream.pointee.request, number: upstream.pointee.question)
        closeUpstream(slot)
        if let identity {
            requests[paused.request].pointee.token = Unmanaged.passRetained(VerifiedToken(.empty, identity))
        }
        proceed(paused, .forward(verdict))
    }
}
