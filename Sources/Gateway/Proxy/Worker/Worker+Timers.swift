import HTTP
import Model
import Posix

extension Worker where E: ~Copyable {
    @inline(__always)
    mutating func setTimer(_ timer: ClientConnection.Timer, _ slot: ConnectionSlot, _ delay: Nanoseconds) {
        let client = clients[slot]
        (client.pointee.timer, client.pointee.timerSetAt) = (timer, now)
        timers.set(slot, at: now + delay)
    }

    @inline(__always)
    mutating func setTimer(_ timer: Request.Timer, _ request: UnsafeMutablePointer<Request>, _ delay: Nanoseconds) {
        request.pointee.timer = timer
        assert(requests.isLive(request.pointee.slot), "a timer for a request that has ended")
        requestTimers.set(request.pointee.slot, at: min(now + delay, request.pointee.deadline))
    }

    @inline(__always)
    mutating func setTimer(_ timer: BackendConnection.Timer, backend slot: ConnectionSlot, _ delay: Nanoseconds) {
        let connection = backendConnections[slot]
        connection.pointee.timer = timer
        timers.set(slot, at: now + delay)
    }

    mutating func expireTimers() {
        while let slot = timers.expire(now: now) {
            if clients.contains(slot) { handleClientTimeout(slot) } else { handleBackendTimeout(slot) }
        }
        while let slot = requestTimers.expire(now: now) { handleRequestTimeout(requests[slot]) }
        if listeners.resumeAt <= now { resumeListeners() }
        if drain.admissionDeadline <= now { stopAdmittingRequests() }
    }

    private mutating func handleClientTimeout(_ slot: ConnectionSlot) {
        let client = clients[slot]
        let timer = client.pointee.timer
        client.pointee.timer = .none
        switch timer {
        case .none: break
        case .proxyHeader: rejectProxyHeader(.timeout, slot)
        case .clientHello: refuseTCPConnection(slot, .handshakeTimeout)
        case .tcpKeepAlive: enableTCPKeepAlive(client)
        case .backendLiveness: checkBackendLiveness(slot)
        case .requestHead: handleEvent(.timeout(.request), allocateRequest(.forUnparsedHead, on: slot, client))
        case .keepAlive where client.pointee.isTCP: refuseTCPConnection(slot, .addressMoved)
        case .keepAlive where engine.base.isHandshakeQueued(slot) && !migration.isDeparting:
            setTimer(.keepAlive, slot, clientTimeouts.requestHead)
        case .keepAlive: closeClientGracefully(slot, client)
        case .lateClientIdle: closeAfterResponse(slot, client)
        case .linger where client.pointee.isStream && engine.unsentBytes(slot) > 0: armWriteTimer(slot, client)
        case .linger where hasUnacknowledgedHTTP2Data(slot): setTimer(.finalFlush, slot, clientTimeouts.write)
        case .linger, .finalFlush: closeClient(slot, .reset)
        case .write: handleWriteTimeout(slot, client)
        case .peerHeartbeat: handlePeerHeartbeatTimer(client)
        }
    }

    private mutating func handleRequestTimeout(_ request: UnsafeMutablePointer<Request>) {
        let timer = request.pointee.timer
        request.pointee.timer = .none
        if request.pointee.deadline != .distantFuture {
            if request.pointee.deadline <= now { return handleTotalTimeout(request) }
            requestTimers.set(request.pointee.slot, at: request.pointee.deadline)
        }
        switch timer {
        case .none: break
        case .requestBody: handleRequestBodyTimeout(request)
        case .smallBody: forwardBufferedRequest(request)
        case .backoff:
            if request.pointee.attempts.unacceptedSince != nil { moveToCurrentTable(request) }
            connectToBackend(request)
        case .queue: handleQueueTimer(request)
        case .hedge: handleHedgeTimer(request)
        case .flush: flushBodyFilter(request)
        case .disk: handleDiskTimeout(request)
        case .slowClient: bufferIfClientIsSlow(request)
        case .fileJob: handleFileJobTimeout(request)
        case .cacheLock: handleCacheLockTimeout(request)
        case .tunnel: handleEvent(.timeout(.tunnel), request)
        }
    }

    /// Rearms the body timer if the client has sent enough since the last check. Otherwise the request times out.
    private mutating func handleRequestBodyTimeout(_ request: UnsafeMutablePointer<Request>) {
        let hasMinimumRate = request.pointee.uploadIdleTimeout == nil
        let minBytes = hasMinimumRate ? clientTimeouts.minimumBytes(in: clientTimeouts.requestBody) : 0
        // The uploads of one HTTP/2 connection share its link. A duplex stream has an idle timeout instead.
        let shared = request.pointee.isDuplex ? 0 : engine.takeConnectionReceiveProgress(request.pointee.client)
        let received: Int = max(request.pointee.body.bytesSinceCheck, shared)
        if request.pointee.body.rateCheck.endWindow(bytes: received, minimum: minBytes) {
            armRequestBodyTimer(request)
        } else {
            handleEvent(.timeout(.request), request)
        }
    }

    /// Rearms the write timer if the client has read the minimum amount since the last check. Otherwise the client is
    /// dropped.
    private mutating func handleWriteTimeout(_ slot: ConnectionSlot, _ client: UnsafeMutablePointer<ClientConnection>) {
        let unsent = engine.unsentBytes(slot)
        if unsent == 0 {
            if client.pointee.isStream, client.pointee.state == .closing { closeClientGracefully(slot, client) }
            return
        }
        let accepted = client.pointee.unsentAtCheck - unsent
        let acknowledged = client.pointee.takeAcknowledgedBytes(total: engine.acknowledgedBytes(slot))
        let minBytes = client.pointee.isGRPCStream ? 0 : clientTimeouts.minimumBytes(in: clientTimeouts.write)
        // Keep waiting if the client has read enough since the last check. `accepted` is negative if that check
        // happened before the I/O engine found out that a batched send was short, which is no sign of a slow client.
        if max(accepted, acknowledged, engine.takeConnectionSendProgress(slot)) > minBytes || accepted < 0 {
            return armWriteTimer(slot, client)
        }
        // A status cannot overtake the messages that the client has not read.
        if client.pointee.isGRPCStream { engine.cancelStream(slot) }
        if let request = request(on: client) {
            handleEvent(.timeout(.clientWrite), request)
        } else {
            closeClient(slot, .reset)
        }
    }

    /// Applies the client's minimum rate while the splice waits for the client, and otherwise the upstream's idle timeout.
    private mutating func handleSpliceTimeout(
        _ slot: ConnectionSlot, _ connection: UnsafeMutablePointer<BackendConnection>
    ) {
        let (request, awaitsClient) = (requests[connection.pointee.request], engine.isSpliceBlockedOnTarget(slot))
        let idle = request.pointee.upstream?.pointee.timeouts.idle ?? clientTimeouts.write
        let moved = connection.pointee.unsplicedAtCheck - engine.unsplicedBytes(slot)
        let minBytes = awaitsClient ? clientTimeouts.minimumBytes(in: min(clientTimeouts.write, idle)) : 0
        let client = request.pointee.client
        let acknowledged = clients[client].pointee.takeAcknowledgedBytes(total: engine.acknowledgedBytes(client))
        if moved > UInt64(minBytes) || awaitsClient && acknowledged > minBytes { connection.pointee.idleSince = now }
        if now < connection.pointee.idleSince + (awaitsClient ? clientTimeouts.write : idle) {
            return armSpliceTimer(slot, connection)
        }
        handleEvent(.timeout(awaitsClient ? .clientWrite : .responseBody), request)
    }

    private mutating func handleBackendTimeout(_ slot: ConnectionSlot) {
        let connection = backendConnections[slot]
        let timer = connection.pointee.timer
        connection.pointee.timer = .none
        if connection.pointee.state == .http2 { return handleHTTP2BackendTimeout(slot, timer) }
        switch timer {
        case .none, .ping: break
        case .connect: handleConnectTimeout(slot, connection)
        case .delivery: checkDelivery(slot, connection)
        case .perTry: handlePerTryTimeout(slot, connection)
        case .responseHead where connection.pointee.state == .hedging: handleHedgeFailed(slot, .responseTimedOut)
        case .responseHead:
            let request = requests[connection.pointee.request]
            recordFailure(.responseTimedOut, of: request)
            if !connection.pointee.hasResponded, failOverToHedge(request) { return }
            handleEvent(.timeout(.responseHead), request)
        case .responseBody: handleEvent(.timeout(.responseBody), requests[connection.pointee.request])
        case .uploadEnd: handleEvent(.timeout(.request), requests[connection.pointee.request])
        case .splice: handleSpliceTimeout(slot, connection)
        case .quarantine where connection.pointee.isStream: closeBackendConnection(slot)
        case .quarantine: addToIdlePool(slot, connection)
        case .idle: closeIdleConnection(slot)
        }
    }
}
