import HTTP

/// The moves that are possible in each situation.
extension SimulatedWorker {
    /// The moves by which the two bodies advance or stop.
    ///
    /// - Parameter heads: The heads that the backend may send.
    func transferMoves(heads: [ResponseTraits]) -> [Move] {
        guard peers.connection == .serving || peers.connection == .connecting else { return [] }
        var moves: [Move] = isReceivingBody && peers.unreadParts > 0 && !peers.hasClientEnded ? [.readBodyPart] : []
        if peers.connection == .connecting { return moves + [.event(.connected)] }
        if peers.intake == .reading, peers.backendLacksBody {
            if peers.heldParts > 0 { moves.append(.backendReadsPart) }
            // Only a send shows that a socket has failed.
            if peers.heldParts > 0 || peers.wire == .http2 { moves.append(.backendSendFails) }
            if peers.wire == .http2 { moves.append(.backendRefusesBody) }
        }
        guard let head = peers.head else { return isResponseDeferred ? moves : moves + heads.map(Move.head) }
        if peers.isResponseComplete { return peers.hasClientClosed ? moves : moves + [.clientCloses] }
        moves.append(.backendCloses(endsChunks: head.framing == .chunked))
        if head.framing == .untilClose { return moves }
        if peers.mayBufferResponse { moves.append(.responseEnd(isClean: true, isBuffered: true)) }
        return moves + [.responseEnd(isClean: true, isBuffered: false)]
    }

    /// The ways in which the client, a timer or the operator ends an exchange.
    var interruptions: [Move] {
        guard peers.request != nil else { return [.event(.invalidRequest(.bareLineFeed)), .event(.timeout(.request))] }
        var moves: [Move] = [.event(.clientLost), .event(.timeout(.clientWrite)), .addressMoves]
        if !peers.hasClientEnded { moves.append(.event(.clientEOF)) }
        if peers.connection == .tunnel { return moves + [.event(.timeout(.tunnel))] }
        if peers.unreadParts > 0 { moves.append(.event(.invalidRequest(.invalidChunkSize))) }
        if peers.unreadParts > 0 || uploadTimer != .none { moves.append(.event(.timeout(.request))) }
        return moves + [.event(.timeout(.total))]
    }

    /// Failures of the backend, retries, and what else matters little for an upload.
    func otherMoves(_ delivery: RequestDeliveryProgress) -> [Move] {
        var moves: [Move] = [.drain]
        var events: [ExchangeEvent] = peers.isReplayable && peers.request != nil ? [.replayBufferDropped] : []
        switch peers.connection {
        case .none: break
        case .connecting:
            events += [
                .connectFailed, .timeout(.connect), .unavailable, .unroutable, .respondedLocally(.tooManyConnections),
            ]
        case .tunnel: events += [.backendLost(delivery)] + (peers.hasBackendEnded ? [] : [.backendEOF(delivery)])
        case .serving where peers.isResponseComplete: events += [.backendLost(delivery), .backendEOF(delivery)]
        case .serving where peers.head != nil:
            events += [
                .responseBody, .backendLost(delivery), .invalidResponse(.invalidChunkSize), .timeout(.responseBody),
            ]
            moves += [.backendCloses(endsChunks: false), .responseEnd(isClean: false, isBuffered: false)]
        case .serving:
            events += [
                .responseStarted, .invalidResponse(.nulByte), .backendEOF(delivery), .backendLost(delivery),
                .timeout(.responseHead),
            ]
            if exchange.canRetrySafely { events.append(.retry(.backendRefused(503))) }
            if exchange.canRetry { events.append(.declinedByBackend) }
            if peers.wire == .http1 { moves.append(.challenge) }
        }
        return moves + events.map(Move.event)
    }
}
