import HTTP
import Model
import Posix

/// Forward authentication: a subrequest to an external server decides whether a request is admitted. The request is
/// suspended meanwhile. The outcome never affects the health of that server.
extension Worker where E: ~Copyable {
    /// Starts the forward-auth subrequest and suspends the request. Returns false if the subrequest cannot be started.
    @inline(never)
    mutating func startForwardAuth(
        _ forward: ForwardAuthRules, _ access: AccessRules, _ head: RequestHead,
        _ request: UnsafeMutablePointer<Request>,
        _ bytes: UnsafeRawBufferPointer
    ) -> Bool {
        guard let table = request.pointee.table, let variables = request.pointee.variables, forward.target >= 0 else {
            return false
        }
        let upstream = table.pointee.targets.baseAddress! + Int(forward.target)
        let hash = StableHash.hash(request.pointee.clientAddress)
        guard
            let backendIndex = upstream.pointee.pick(
                clientHash: hash, random: &random, tried: TriedBackends(), now: now)
        else { return false }
        let backend = upstream.pointee.backends[Int(backendIndex)]
        let count = forward.writeSubrequest(
            head, of: bytes, fields, variables, access.identityFields, backend: backend.address, into: headBuffer)
        guard let count,
            let slot = try? dial(backend, upstream.pointee.timeouts.connect, for: request, after: .empty)
        else { return false }
        let connection = backendConnections[slot]
        connection.pointee.state = .forwardAuth
        connection.pointee.suspensionID = suspend(request).suspensionID
        connection.pointee.longHead = buffers.acquire(copying: UnsafeRawBufferPointer(rebasing: headBuffer[..<count]))
        return true
    }

    mutating func handleForwardAuthConnected(_ slot: ConnectionSlot) {
        let connection = backendConnections[slot]
        connection.pointee.startExchange(.forwardAuth)
        setTimer(.responseHead, backend: slot, ForwardAuthRules.responseTimeout)
        engine.receive(slot, limit: ScratchBuffer.headCapacity)
        // The engine buffers whatever the kernel does not accept at once, so the subrequest can be released afterwards.
        _ = engine.send(slot, connection.pointee.longHead.bytes)
        buffers.release(&connection.pointee.longHead)
    }

    /// Parses the forward-auth response head and acts on its status. The body is ignored.
    mutating func handleForwardAuthData(_ slot: ConnectionSlot, _ bytes: UnsafeMutableRawBufferPointer) {
        let (connection, source) = (backendConnections[slot], UnsafeRawBufferPointer(bytes))
        let limits = tables.current.pointee.clients.responseHeadLimits
        switch ResponseParser.parse(
            source, to: .get, fields: fields, progress: &connection.pointee.parseProgress, limits: limits)
        {
        case .incomplete where bytes.count < ScratchBuffer.unreadCapacity:
            engine.unread(slot, source)
            engine.receiveMore(slot)
        case .incomplete, .invalid: endForwardAuth(slot, .unverifiable)
        case .complete(let head) where head.traits.isInterim:
            connection.pointee.parseProgress = ParseProgress()
            let rest = UnsafeMutableRawBufferPointer(rebasing: bytes[head.byteCount...])
            if rest.isEmpty {
                engine.receive(slot, limit: ScratchBuffer.headCapacity)
            } else {
                handleForwardAuthData(slot, rest)
            }
        case .complete(let head):
            switch head.traits.status {
            case 200..<300:
                let authenticated = forwardAuthIdentity(head, source, on: connection)
                endForwardAuth(slot, authenticated == nil ? .unverifiable : .unknown, authenticated)
            case 300..<400, 401: endForwardAuth(slot, .unauthenticated)
            case 403: endForwardAuth(slot, .forbidden)
            case _: endForwardAuth(slot, .unverifiable)
            }
        }
    }

    private func forwardAuthIdentity(
        _ head: ResponseHead, _ source: UnsafeRawBufferPointer,
        on connection: UnsafeMutablePointer<BackendConnection>
    ) -> AuthenticatedIdentity? {
        let request = requests[connection.pointee.request]
        guard request.pointee.wait.suspensionID == connection.pointee.suspensionID, request.pointee.client != .none,
            let forward = request.pointee.plan?.pointee.access?.pointee.forwardAuth
        else { return nil }
        return forward.pointee.identity(in: head, source, fields)
    }

    /// Closes the forward-auth connection and resumes the request with `verdict`.
    ///
    /// - Parameter identity: The authenticated identity. Pass it only for an admitted request that has not ended.
    mutating func endForwardAuth(
        _ slot: ConnectionSlot, _ verdict: ForwardAuthVerdict, _ identity: AuthenticatedIdentity? = nil
    ) {
        let connection = backendConnections[slot]
        let suspended = SuspendedRequest(
            worker: index, request: connection.pointee.request, suspensionID: connection.pointee.suspensionID)
        closeBackendConnection(slot)
        if let identity {
            requests[suspended.request].pointee.token = Unmanaged.passRetained(VerifiedToken(.empty, identity))
        }
        resume(suspended, .forwardAuth(verdict))
    }
}
