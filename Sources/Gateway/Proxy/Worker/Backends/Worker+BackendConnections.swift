import HTTP
import Model
import Posix
import Synchronization
import TLS

/// Engine events on open backend connections, and the ways in which a request releases its connection.
extension Worker where E: ~Copyable {
    /// Handles a backend that closed the connection, or reset it if `isReset` is true. All data that it sent before has
    /// been read.
    mutating func handleBackendEOF(_ slot: ConnectionSlot, isReset: Bool) {
        let connection = backendConnections[slot]
        switch connection.pointee.state {
        case .idle, .quarantined, .reserved: closeIdleConnection(slot)
        case .http2: handleHTTP2BackendClosed(slot)
        case .serving:
            if let failure = engine.streamFailure(slot) { return handleStreamFailure(failure, connection) }
            let request = requests[connection.pointee.request]
            if request.pointee.isTCP || request.pointee.exchange.isTunnel {
                // After a send has taken the socket's error, a receive sees only an EOF.
                if isReset || connection.pointee.isSendBroken { return abortTunnel(request, .backendReset) }
                if request.pointee.isTCP { return passEOF(from: slot, request) }
            }
            // Treat a TLS connection that ends without close_notify as reset. Otherwise an attacker who can cut the
            // connection could pass off a truncated body as complete. FastCGI has a record for the end too.
            let lacksEnd = engine.wasTruncated(slot) || connection.pointee.wire == .fastCGI
            let isReset = isReset || connection.pointee.body.isUntilClose && lacksEnd
            if !isReset, !connection.pointee.awaitsHead, connection.pointee.body.awaitsOnlyTrailer {
                // Accept a chunked response as complete even though the backend closed before the final empty line,
                // which some servers omit.
                return handleResponseEnd(.responseEnd(isClean: false), request, isBackendClosed: true)
            }
            let delivery = deliveryState(slot, connection)
            let event: ExchangeEvent = isReset ? .backendLost(delivery) : .backendEOF(delivery)
            if connection.pointee.hasResponded { return handleResponseEnd(event, request, isBackendClosed: true) }
            let cost: Attempts.RetryCost =
                delivery == .possiblyReceived
                ? request.pointee.attempts.recordLostConnection(wasReused: connection.pointee.isReused, at: now) : .none
            // PHP leaves the end of a request unread, so a killed script shows as a reset.
            let wasRead = delivery == .possiblyReceived && (!isReset || connection.pointee.wire == .fastCGI)
            if wasRead, now - request.pointee.attempts.current.startedAt >= options.timings.longAttempt {
                request.pointee.attempts.recordDroppedLongAttempt()
            }
            if !connection.pointee.isReused {
                // Servers close an HTTP/2 connection over a request that is too large, which is no fault of theirs.
                let failure = classifyEarlyClose(slot, connection)
                request.pointee.attempts.current.wasClosedAfterReading = wasRead
                request.pointee.attempts.current.isIdempotent = request.pointee.exchange.request.method.isIdempotent
                if connection.pointee.demand == .exclusive {
                    logFailure(failure, of: request)
                } else {
                    recordFailure(failure, of: request)
                }
            }
            if failOverToHedge(request) { return }
            // The wait for another backend counts from a refusal, which may come long after the attempt began.
            if cost == .none { request.pointee.attempts.current.startedAt = now }
            if connection.pointee.isReused {
                if delivery == .possiblyReceived, !request.pointee.exchange.request.method.isIdempotent {
                    logFailure(.closedBeforeResponse, of: request)
                }
                request.pointee.attempts.recordStaleConnection(cost: cost)
                handleEvent(event, request)
            } else {
                failAttempt(event, request, cost: cost)
            }
        case .hedging:
            let isBlameless =
                connection.pointee.isReused || connection.pointee.demand == .exclusive
                || engine.streamFailure(slot) != nil
            handleHedgeFailed(slot, isBlameless ? nil : classifyEarlyClose(slot, connection))
        case .connecting, .connectingHedge, .closed: break
        }
    }

    /// Determines whether the backend may have received the request, from the number of bytes that its TCP stack has
    /// acknowledged.
    private func deliveryState(_ slot: ConnectionSlot, _ connection: UnsafeMutablePointer<BackendConnection>)
        -> RequestDeliveryProgress
    {
        if connection.pointee.sentBytes == connection.pointee.sentBytesBefore { return .unsent }
        return engine.acknowledgedBytes(slot) <= connection.pointee.wireBytesBefore
            ? .unacknowledged : .possiblyReceived
    }

    mutating func checkDelivery(_ slot: ConnectionSlot, _ connection: UnsafeMutablePointer<BackendConnection>) {
        let (request, descriptor) = (requests[connection.pointee.request], engine.descriptor(slot))
        let verdict: DeliveryCheck.Verdict =
            if connection.pointee.isStream {
                DeliveryCheck.checkStream(on: descriptor)
            } else if connection.pointee.isReused, deliveryState(slot, connection) == .unacknowledged {
                DeliveryCheck.checkUnacknowledged(on: descriptor)
            } else {
                connection.pointee.delivery.probeLiveness(on: descriptor, request.pointee.attempts, at: now)
            }
        switch verdict {
        case .lost: handleLostConnection(slot, connection)
        case .checkAgain: armResponseTimer(slot, checkingAfter: DeliveryCheck.interval)
        case .done: armResponseTimer(slot, checkingAfter: nil)
        }
    }

    /// Handles a pooled connection whose machine has died, or that a firewall has forgotten.
    private mutating func handleLostConnection(
        _ slot: ConnectionSlot, _ connection: UnsafeMutablePointer<BackendConnection>
    ) {
        let request = requests[connection.pointee.request]
        if connection.pointee.isStream { engine.retireConnection(connection.pointee.parent) }
        scheduler.health.recordLostConnection(request.pointee.attempts, at: now)
        // Perhaps only the acknowledgements are lost, so any other request has to stay with this connection.
        guard request.pointee.exchange.canRetrySafely, !request.pointee.dependsOnConnection else {
            return armResponseTimer(slot, checkingAfter: nil)
        }
        // After a FIN, the kernel would go on retransmitting the request.
        Socket.resetOnClose(engine.descriptor(slot))
        if failOverToHedge(request) { return }
        request.pointee.attempts.recordStaleConnection(cost: .none)
        handleEvent(.backendLost(.unacknowledged), request)
    }

    mutating func handleBackendSent(_ slot: ConnectionSlot) {
        let connection = backendConnections[slot]
        guard connection.pointee.state == .serving else { return }
        let request = requests[connection.pointee.request]
        if request.pointee.exchange.isTunnel {
            return receiveForTunnel(from: request.pointee.client, request, isBulk: true)
        }
        updateResponseTimer(slot, connection, request)
        if let buffer = request.pointee.body.buffer { return sendBufferedBody(request, buffer) }
        continueRequestBody(request)
        reportUploadProgress(request)
    }

    /// Marks the connection as unable to send. The pending receive still delivers what the backend has sent, and then
    /// reports the error.
    mutating func handleBackendSendFailed(_ slot: ConnectionSlot) {
        backendConnections[slot].pointee.isSendBroken = true
        if isServing(slot) { reportUploadProgress(requests[backendConnections[slot].pointee.request]) }
        handleBackendReset(slot)
    }

    mutating func poolBackendConnection(of request: UnsafeMutablePointer<Request>) {
        // The backend has responded without the rest of a buffered body, and would take the next request for it.
        if request.pointee.body.buffer != nil { return discardBackendConnection(of: request) }
        let slot = request.pointee.backendConnection
        let keepAlive = request.pointee.upstream?.pointee.timeouts.keepAlive ?? PeerCacheFetch.keepAlive
        scheduler.endAttempt(&request.pointee.attempts)
        if backendConnections[slot].pointee.isStream { return finishBackendStream(slot, backendConnections[slot]) }
        saveTLSSession(slot, backendConnections[slot])
        if request.pointee.sharing == .shared {
            recycleConnection(slot, for: keepAlive)
        } else {
            reserveConnection(slot)
        }
    }

    mutating func discardBackendConnection(of request: UnsafeMutablePointer<Request>) {
        let slot = request.pointee.backendConnection
        scheduler.endAttempt(&request.pointee.attempts)
        let exchange = request.pointee.exchange
        let interruption = exchange.phase == .connecting ? exchange.localResponse : exchange.failure
        request.pointee.history.endAttempt(because: interruption?.failureReason, at: now)
        guard slot != .none else { return }
        if backendConnections[slot].pointee.isStream { return closeBackendConnection(slot) }
        if request.pointee.leavesScriptRunning(on: backendConnections[slot]) { return awaitEndOfScript(slot, request) }
        let unspliced = engine.unsplicedBytes(slot)
        if unspliced > 0 {
            request.pointee.logEntry?.pointee.bodyBytes += backendConnections[slot].pointee.spliceLength - unspliced
        }
        // After a FIN, the kernel would still deliver its send queue to a backend that is out of service or stalled.
        let resets: Bool = exchange.tunnelEndReason == .backendDown || exchange.tunnelEndReason == .overloaded
        // Closing first with a FIN would keep the port in TIME_WAIT, and a few hundred requests per second take them all.
        let isSpent: Bool =
            exchange.isBackendClosing && engine.unsentBytes(slot) == 0
            && Socket.isAllAcknowledged(engine.descriptor(slot))
        let needsCloseNotify: Bool = backendConnections[slot].pointee.tlsClient != nil
        if isSpent, needsCloseNotify { Socket.resetOnClose(engine.descriptor(slot)) }
        closeBackendConnection(slot, resets || isSpent && !needsCloseNotify ? .reset : .graceful)
    }

    /// Saves the connection's TLS session for resumption, at most once per connection.
    @inline(__always)
    mutating func saveTLSSession(_ slot: ConnectionSlot, _ connection: UnsafeMutablePointer<BackendConnection>) {
        guard connection.pointee.tlsClient != nil, !connection.pointee.hasSavedTLSSession, !connection.pointee.isStream,
            let session = engine.takeSession(slot)
        else { return }
        connection.pointee.hasSavedTLSSession = true
        idlePool.saveTLSSession(session, for: connection)
    }

    mutating func closeBackendConnection(_ slot: ConnectionSlot, _ mode: CloseMode = .graceful) {
        let connection = backendConnections[slot]
        saveTLSSession(slot, connection)
        connection.pointee.state = .closed
        connection.pointee.timer = .none
        connection.pointee.request = .none
        if connection.pointee.isStream, connection.pointee.parent == .none {
            http2Pool.removeQueuedStream(slot, in: backendConnections)
            return freeBackendSlot(slot)
        }
        if connection.pointee.resetsOnKill, mode == .graceful { Socket.finishOnClose(engine.descriptor(slot)) }
        engine.close(slot, mode)
    }

    mutating func freeBackendSlot(_ slot: ConnectionSlot) {
        timers.cancel(slot)
        buffers.release(&backendConnections[slot].pointee.longHead)
        if backendConnections[slot].pointee.isStream { return releaseBackendStream(slot, backendConnections[slot]) }
        if backendConnections[slot].pointee.owner != .none { removeFromOwner(slot) }
        backendConnections.remove(slot)
        counters.pointee.backendConnections.change(by: -1)
    }
}
