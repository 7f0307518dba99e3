import CLinux
import Glibc
import Posix
import TLS

/// Outbound connections: connecting, sending the hello and receiving the welcome.
extension PeerTransport {
    func dial(_ peer: NodeID, _ lane: RaftMessage.Lane, at now: Instant) {
        guard let link = links[peer] else { return }
        if link.inboundRefusal?.cause == .outdated { return link[lane].recordRefusal(at: now) }
        if link.selector.startLookup(at: now), !resolve(link.address) { link.selector.recordAnswer([], at: now) }
        guard let address = link.selector.addressToDial(at: now) else { return link[lane].recordLoss(at: now) }
        let session: InMemoryTLSConnection?
        do throws(TLSError) { session = try makeSession(.client) } catch {
            warnThrottled("dial \(peer)", at: now, "raft: cannot connect to node \(peer): \(error)")
            return links[peer]![lane].recordRefusal(at: now)
        }
        do throws(SystemError) {
            let token = try startConnecting(to: address, for: .dialed(peer, lane), session: session, at: now)
            links[peer]![lane].dial(token: token)
        } catch {
            dialFailed(peer, lane, at: address, error, now)
        }
    }

    /// Returns the token of the new connection.
    func startConnecting(
        to address: SocketAddress, for purpose: PeerConnection.Purpose, session: InMemoryTLSConnection?, at now: Instant
    ) throws(SystemError) -> UInt64 {
        let connection = PeerConnection(
            try Socket.startConnecting(to: address), token: allocateToken(), address: address, purpose: purpose,
            phase: .connecting, deadline: now + Self.handshakeTimeout,
            queueLimit: purpose.lane == .control ? Self.controlQueueBytes : Self.bulkQueueBytes, session: session)
        if purpose.lane == .control { Socket.prioritize(connection.descriptor) }
        try poller.add(connection.descriptor, .write, token: connection.token)
        connections[connection.token] = connection
        return connection.token
    }

    /// Continues with TLS or the hello once a non-blocking connect has finished, or handles its failure.
    func finishConnecting(_ connection: PeerConnection, _ peer: NodeID, _ lane: RaftMessage.Lane, at now: Instant) {
        let code = Socket.pendingError(connection.descriptor)
        guard code == 0 else {
            removeConnection(connection.token)
            return dialFailed(
                peer, lane, at: connection.address,
                SystemError("connect to", connection.address.description, code: code), now)
        }
        let roundTripTime: Nanoseconds = tcp_info(of: connection.descriptor).roundTripTime
        links[peer]![lane].stall.recordConnect(roundTripTime: roundTripTime)
        // TCP, TLS and the hello take one round trip each.
        connection.deadline = connection.deadline.map { $0 + roundTripTime * 3 }
        connection.setUserTimeout(Self.userTimeout)
        connection.awaitsWritable = true
        guard connection.usesTLS else { return sendHello(on: connection, peer, lane, at: now) }
        connection.phase = .tlsHandshake
        do throws(TLSError) { try connection.startTLS() } catch { return refuse(connection, "\(error)", at: now) }
        flush(connection, at: now)
    }

    func sendHello(on connection: PeerConnection, _ peer: NodeID, _ lane: RaftMessage.Lane, at now: Instant) {
        connection.phase = .handshake
        let hello = PeerHandshakeHello(
            cluster: local.cluster.description, from: local.id, to: peer, incarnation: local.incarnation, lane: lane)
        connection.queue(.hello(hello))
        flush(connection, at: now)
    }

    func makeSession(_ role: InMemoryTLSConnection.Role) throws(TLSError) -> InMemoryTLSConnection? {
        guard let certificate, role == .server || policy.plaintext != .dialed else { return nil }
        return try InMemoryTLSConnection(certificate.context, role)
    }

    /// Handles the result of a host name lookup, whether it succeeded or not.
    package func handleResolution(_ resolution: PeerNameResolver.Resolution, at now: Instant) {
        for id in links.keys where links[id]!.address == resolution.address {
            links[id]!.selector.recordAnswer(resolution.found, at: now)
            if resolution.found.isEmpty {
                warnThrottled(
                    "resolve \(resolution.address)", at: now,
                    "raft: cannot resolve the address '\(resolution.address)' of node \(id): \(resolution.problem)")
            }
        }
    }

    private func dialFailed(
        _ peer: NodeID, _ lane: RaftMessage.Lane, at address: SocketAddress, _ error: SystemError, _ now: Instant
    ) {
        // The peer may never have listened on the other addresses of its name.
        if error.code == ECONNREFUSED, address == links[peer]![lane].lastAddress {
            let isGone = links[peer]![lane].recordNoListener(at: now)
            if isGone, lane == .control { events.append(.processGone(peer)) }
        } else {
            links[peer]![lane].recordLoss(at: now)
        }
        links[peer]!.selector.recordFailure(at: address)
        links[peer]!.outboundRefusal = nil
        warnThrottled("dial \(peer)", at: now, "raft: node \(peer) is unreachable: \(error)")
    }

    func handleWelcome(
        _ connection: PeerConnection, by welcome: PeerHandshakeWelcome, as peer: NodeID, _ lane: RaftMessage.Lane,
        at now: Instant
    ) {
        guard welcome.from == peer else {
            return refuse(connection, "found node \(welcome.from) at that address, expected node \(peer)", at: now)
        }
        guard checkIncarnation(peer, welcome.incarnation) else {
            return refuse(connection, Self.mismatchReason(peer), at: now)
        }
        connection.phase = .open
        connection.deadline = nil
        links[peer]![lane].recordOpen(token: connection.token)
        links[peer]![lane].lastAddress = connection.address
        links[peer]!.selector.recordSuccess(at: connection.address)
        openedCount += 1
        links[peer]!.needsInfo = true
        needsInfo = true
        var history = NodeStartHistoryMessage(history: local.starts, last: .zero, timing: local.timing)
        (history.summary, history.logEnd) = (.empty, .empty)
        history = delegate?.introduction(starts: local.starts) ?? history
        if lane == .bulk { (history.summary, history.logEnd, history.lastTerm) = (nil, nil, nil) }
        connection.stopHolding(after: .peerMessage(history.encoded()))
        flush(connection, at: now)
        if connection.isRemoved { return }
        guard lane == .control else { return }
        links[peer]!.openedAt = now
        if links[peer]!.outboundRefusal == nil { markPeerConnected(peer) }
    }

    func markPeerConnected(_ peer: NodeID) {
        links[peer]!.outboundRefusal = nil
        let address = links[peer]!.resolved?.description ?? links[peer]!.address
        Log.info(
            "raft: connected to node \(peer) at \(address)",
            [.event("peer-connected"), .node(peer.number), .address(address)])
    }

    /// Returns whether the peer's data directory has the same random ID (incarnation) as at first contact. If not, the
    /// peer may have lost its votes and log. The first contact records the ID.
    func checkIncarnation(_ peer: NodeID, _ incarnation: UInt64) -> Bool {
        switch registry.register(peer, incarnation: incarnation) {
        case .known: return true
        case .new:
            events.append(.registryChanged(registry))
            return true
        case .mismatch: return false
        }
    }

    static func mismatchReason(_ peer: NodeID) -> String {
        "node \(peer) has a different data directory than when it first connected, so it may have lost votes and "
            + "entries; remove it from the cluster and add it again with a new id and an empty data directory"
    }
}
