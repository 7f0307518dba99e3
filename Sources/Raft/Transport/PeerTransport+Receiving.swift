import Glibc
import Posix
import TLS

/// The handshake of inbound connections, and the handling of frames received on any connection.
extension PeerTransport {
    func receive(on connection: PeerConnection, at now: Instant) {
        handleReadResult(connection.read(using: scratch), on: connection, at: now)
    }

    /// Processes the frames that a read has buffered, and then any close or error in `result`.
    func handleReadResult(_ result: PeerConnection.ReadResult, on connection: PeerConnection, at now: Instant) {
        if connection.phase == .tlsHandshake { continueTLSHandshake(connection, at: now) }
        if connection.isRemoved { return }
        // TLS may have produced output of its own, such as handshake records or alerts.
        if !connection.output.isEmpty, !connection.awaitsWritable { connectionsToFlush.append(connection) }
        let looksLikeTLS = connection.phase == .handshake && connection.parser.looksLikeTLS
        do throws(BinaryDecodingError) {
            while !connection.isRemoved, !connection.isPaused, let body = try connection.parser.next() {
                handleFrame(try PeerFrameBody.decode(body), from: connection, at: now)
            }
        } catch {
            let reason = "it uses TLS, but this node has no nodeCertificate, and none from the cluster"
            return refuse(connection, looksLikeTLS ? reason : "protocol error: \(error)", at: now)
        }
        if connection.isRemoved { return }
        switch result {
        case .open: break
        case .closed: dropConnection(connection, "closed by the peer", at: now)
        case .failed(let error): dropConnection(connection, error, at: now)
        case .tlsFailed(let failure): refuse(connection, failure, at: now)
        }
    }

    /// Flushes TLS handshake output, and moves on to the hello once the TLS handshake is complete.
    private func continueTLSHandshake(_ connection: PeerConnection, at now: Instant) {
        if connection.canSendFrames {
            switch connection.purpose {
            case .dialed(let peer, let lane):
                if let problem = certificateProblem(of: connection, claiming: peer)
                    ?? keyProblem(of: connection, claiming: peer)
                {
                    return refuse(connection, problem, at: now)
                }
                sendHello(on: connection, peer, lane, at: now)
            case .unidentified, .accepted, .probe: connection.phase = .handshake
            }
        }
        if connections[connection.token] != nil { flush(connection, at: now) }
    }

    private func certificateProblem(of connection: PeerConnection, claiming node: NodeID) -> PeerRefusal? {
        let name = CertificateNodeName(cluster: local.cluster.name, node: node.number)
        if connection.isCertified(as: name) { return nil }
        let found = connection.certificateURIs
        return PeerRefusal("its certificate is for \(found.isEmpty ? "no node" : found), not for \(name.uri)")
    }

    private func keyProblem(of connection: PeerConnection, claiming node: NodeID) -> PeerRefusal? {
        if hasTrustedKey(connection, of: node) { return nil }
        if policy.keys?[node] == nil { return .unknownJoiner(node, on: local.id) }
        return PeerRefusal(
            "its key is not the one that the cluster knows for node \(node); if the cluster was restored there, "
                + "node \(local.id) must join it again with --rejoin")
    }

    private func refuse(_ connection: PeerConnection, _ error: TLSError, at now: Instant) {
        if error == .notTLS, !connection.isDialed {
            connection.sendFinalPlaintextFrame(
                .refusal(
                    "it does not speak TLS, which this node requires; see nodeCertificate. In a cluster with its own CA, "
                        + "a new node needs `gwnode join --config`, and one that has lost its data also a new id"))
        }
        refuse(connection, "\(error)", at: now)
    }

    func dropConnection(_ connection: PeerConnection, _ error: SystemError, at now: Instant) {
        if case .dialed(let peer, .bulk) = connection.purpose, connection.phase == .open, error.code == ETIMEDOUT {
            links[peer]?.packetLoss.recordTimeout(at: now)
        }
        dropConnection(connection, error.description, at: now)
    }

    /// Closes a broken connection. An outbound one is redialed.
    func dropConnection(_ connection: PeerConnection, _ reason: String, at now: Instant) {
        guard connections[connection.token] != nil else { return }
        removeConnection(connection.token)
        switch connection.purpose {
        case .dialed(let peer, let lane):
            if links[peer]!.control.openToken == connection.token, links[peer]!.outboundRefusal == nil {
                Log.info(
                    "raft: lost node \(peer): \(reason)",
                    [.event("peer-lost"), .node(peer.number), .reason("\(reason)")])
            }
            if connection.phase != .open { links[peer]!.selector.recordFailure(at: connection.address) }
            links[peer]![lane].recordLoss(at: now)
        case .probe: break
        case .unidentified:
            recordIfStalled(connection, at: now)
            warnThrottled("unknown \(connection.address.ip)", at: now, "raft: \(connection.address) refused: \(reason)")
        case .accepted: events.append(.inboundConnectionLost)
        }
    }

    func refuse(_ connection: PeerConnection, _ reason: String, at now: Instant) {
        refuse(connection, PeerRefusal(reason), at: now)
    }

    /// Logs the refusal, sends it to the remote node if the connection is inbound, and closes the connection.
    func refuse(_ connection: PeerConnection, _ refusal: PeerRefusal, at now: Instant) {
        let reason: String = refusal.text
        warnThrottled(
            "refuse \(connection.address.ip) \(reason)", at: now, "raft: \(connection.address) refused: \(reason)")
        if !connection.isDialed { connection.sendFinalFrame(.refusal(reason)) }
        removeConnection(connection.token)
        if case .dialed(let peer, let lane) = connection.purpose {
            recordRefusal(peer, lane, at: connection.address, refusal, now)
        }
    }

    private func recordRefusal(
        _ peer: NodeID, _ lane: RaftMessage.Lane, at address: SocketAddress, _ refusal: PeerRefusal, _ now: Instant
    ) {
        links[peer]!.outboundRefusal = refusal
        links[peer]!.selector.recordRefusal(at: address)
        links[peer]![lane].recordRefusal(at: now)
    }

    private func handleFrame(_ body: PeerFrameBody, from connection: PeerConnection, at now: Instant) {
        switch (body, connection.purpose, connection.phase) {
        case (.hello(let hello), .unidentified, .handshake):
            handleHello(connection, hello, at: now)
        case (.welcome(let welcome), .dialed(let peer, let lane), .handshake):
            handleWelcome(connection, by: welcome, as: peer, lane, at: now)
        case (.refusal(let reason), .dialed(let peer, let lane), _):
            warnThrottled(
                "refused by \(peer) \(reason)", at: now,
                "raft: node \(peer) at \(connection.address) refuses this node: \(reason)")
            removeConnection(connection.token)
            recordRefusal(peer, lane, at: connection.address, PeerRefusal(received: reason, by: local.id), now)
        case (.removed, .dialed(let peer, let lane), .handshake):
            removeConnection(connection.token)
            links[peer]![lane].recordRefusal(at: now)
            events.append(.removed(by: peer))
        case (_, .accepted(let peer, _), .awaitingStartHistory):
            handleFirstFrame(body, from: peer, on: connection, at: now)
        case (.message(let message), .accepted(let peer, _), .open):
            recordActivity(peer, at: now)
            events.append(.message(message, from: peer))
        case (.info(let blob), .accepted(let peer, _), .open):
            recordActivity(peer, at: now)
            links[peer]?.packetLoss.lastReport = now
            events.append(.info(blob, from: peer))
        case (.peerMessage(let payload), .accepted(let peer, _), .open):
            recordActivity(peer, at: now)
            do throws(BinaryDecodingError) {
                if let message = try LogComparisonMessage(payload) {
                    events.append(.logComparison(message, from: peer))
                } else if payload != Self.keepAlive {
                    events.append(.peerMessage(payload, from: peer))
                }
            } catch { refuse(connection, "protocol error: \(error)", at: now) }
        case (.hello, _, _), (.welcome, _, _), (.refusal, _, _), (.removed, _, _), (.message, _, _), (.info, _, _),
            (.peerMessage, _, _):
            refuse(connection, "unexpected frame", at: now)
        }
    }

    private func handleHello(_ connection: PeerConnection, _ hello: PeerHandshakeHello, at now: Instant) {
        if let problem = certificateProblem(of: connection, claiming: hello.from) {
            return refuse(connection, problem, at: now)
        }
        let remote = ClusterNameAndIncarnation(hello.cluster)
        if remote.name == local.cluster.name, removed.contains(hello.from) {
            return refuseRemovedNode(connection, hello.from, at: now)
        }
        if let problem = keyProblem(of: connection, claiming: hello.from) {
            return refuse(connection, problem, at: now)
        }
        if let problem = refusalReason(for: hello, from: remote) {
            links[hello.from]?.inboundRefusal = PeerRefusal(problem)
            return refuse(connection, problem, at: now)
        }
        adoptIncarnation(remote.incarnationState)
        connection.purpose = .accepted(hello.from, hello.lane)
        // This end sends only ACKs, but the peer's congestion window waits for them.
        if hello.lane == .control { Socket.prioritize(connection.descriptor) }
        // A connection from another address stays until the start history shows that this one is not from a clone.
        // So does the admitted control lane, because the peer would get no entries in between.
        let admitted: UInt64? = links[hello.from]?.inboundControl?.token
        closeConnections(replacedBy: connection) { $0.address.ip == connection.address.ip && $0.token != admitted }
        connection.phase = .awaitingStartHistory
        connection.deadline = nil
        connection.parser.maxBodyBytes = PeerFrame.maxBodyBytes
        let welcome = PeerHandshakeWelcome(from: local.id, incarnation: local.incarnation)
        connection.queue(.welcome(welcome))
        flush(connection, at: now)
    }

    private func recordActivity(_ peer: NodeID, at now: Instant) {
        links[peer]?.recordActivity(at: now)
    }

    private func refuseRemovedNode(_ connection: PeerConnection, _ node: NodeID, at now: Instant) {
        warnThrottled(
            "removed \(node)", at: now, "raft: \(connection.address) refused: node \(node) was removed")
        connection.sendFinalFrame(.removed)
        removeConnection(connection.token)
    }

    /// Makes a joining node without data permanently adopt the cluster incarnation (the ID that changes when a cluster
    /// is restored) of the first peer whose handshake addresses it by its node ID.
    private func adoptIncarnation(_ state: ClusterNameAndIncarnation.IncarnationState) {
        guard local.cluster.incarnationState == .unknown, state != .unknown else { return }
        local.cluster.incarnationState = state
        if case .later(let incarnation) = state {
            registry.cluster = incarnation
            events.append(.registryChanged(registry))
        }
    }

    private func refusalReason(for hello: PeerHandshakeHello, from remote: ClusterNameAndIncarnation) -> String? {
        guard remote.isCompatible(with: local.cluster) else {
            let reason = "it belongs to cluster '\(remote)', but this is cluster '\(local.cluster)'"
            guard remote.name == local.cluster.name else { return reason }
            return reason + ": one of them was restored or forced into a new cluster, so they must not mix; empty the "
                + "data directory of the outdated node, then restore it the same way or let it rejoin"
        }
        if hello.to != local.id { return "it expects node \(hello.to), but this is node \(local.id)" }
        guard links[hello.from] != nil else {
            return "node \(hello.from) is not among the peers of this node; add it there, or correct its id"
        }
        return checkIncarnation(hello.from, hello.incarnation) ? nil : Self.mismatchReason(hello.from)
    }
}
