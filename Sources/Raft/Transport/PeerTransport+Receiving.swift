import Glibc
import Posix
import TLS

/// The handshake of inbound connections, and the handling of frames received on any connection.
extension PeerTransport {
    func receive(on connection: PeerConnection, at now: Instant) {
        takeIn(connection.read(using: scratch), on: connection, at: now)
    }

    /// Processes the frames that a read has buffered, and then any close or error in `result`.
    func takeIn(_ result: PeerConnection.ReadResult, on connection: PeerConnection, at now: Instant) {
        if connection.phase == .securing { secured(connection, at: now) }
        if connection.isForgotten { return }
        // TLS may have produced output of its own, such as handshake records or alerts.
        if !connection.output.isEmpty, !connection.awaitsRoom { unsent.append(connection) }
        let beginsAsTLS = connection.phase == .greeting && connection.parser.beginsAsTLS
        do throws(BinaryDecodingError) {
            while !connection.isForgotten, let body = try connection.parser.next() {
                take(try PeerFrameBody.decode(body), from: connection, at: now)
            }
        } catch {
            let reason = "it uses TLS, but this node has no nodeCertificate"
            return refuse(connection, beginsAsTLS ? reason : "protocol error: \(error)", at: now)
        }
        if connection.isForgotten { return }
        switch result {
        case .open: break
        case .closed: lose(connection, "closed by the peer", at: now)
        case .failed(let error): lose(connection, error, at: now)
        case .insecure(let failure): refuse(connection, failure, at: now)
        }
    }

    /// Flushes TLS handshake output, and moves on to the hello once the TLS handshake is complete.
    private func secured(_ connection: PeerConnection, at now: Instant) {
        if connection.mayGreet {
            switch connection.purpose {
            case .dialed(let peer, let lane):
                if let problem = objection(to: connection, as: peer) { return refuse(connection, problem, at: now) }
                sayHello(on: connection, peer, lane, at: now)
            case .unknown, .accepted: connection.phase = .greeting
            }
        }
        if connections[connection.token] != nil { flush(connection, at: now) }
    }

    private func objection(to connection: PeerConnection, as node: NodeID) -> String? {
        let name = CertificateNodeName(cluster: local.cluster.name, node: node.number)
        if connection.isCertified(as: name) { return nil }
        let found = connection.certifiedFor
        return "its certificate is for \(found.isEmpty ? "no node" : found), not for \(name.uri)"
    }

    private func refuse(_ connection: PeerConnection, _ failure: TLSError, at now: Instant) {
        if failure == .noTLS, !connection.isDialed {
            connection.sayLastInPlain(.refusal("it does not speak TLS, which this node requires; see nodeCertificate"))
        }
        refuse(connection, "\(failure)", at: now)
    }

    func lose(_ connection: PeerConnection, _ error: SystemError, at now: Instant) {
        if case .dialed(let peer, .bulk) = connection.purpose, connection.phase == .open, error.code == ETIMEDOUT {
            links[peer]?.packets.timedOut(at: now)
        }
        lose(connection, error.description, at: now)
    }

    /// Closes a broken connection. An outbound one is redialed.
    func lose(_ connection: PeerConnection, _ reason: String, at now: Instant) {
        guard connections[connection.token] != nil else { return }
        forget(connection.token)
        switch connection.purpose {
        case .dialed(let peer, let lane):
            if connection.phase == .open, lane == .control, links[peer]!.refusalThere == nil {
                Log.info(
                    "raft: lost node \(peer): \(reason)",
                    [.event("peer-lost"), .node(peer.number), .reason("\(reason)")])
            }
            if connection.phase != .open { links[peer]!.failed(at: connection.address) }
            links[peer]![lane].lost(at: now)
        case .unknown:
            limiter.warn("unknown \(connection.address.ip)", at: now, "raft: \(connection.address) refused: \(reason)")
        case .accepted:
            // Persist what is known about the peer's log now, because the peer may come back with less data.
            if hasUnsavedMemory { events.append(.learnt(memory)) }
            hasUnsavedMemory = false
        }
    }

    /// Logs `reason`, sends it to the remote node if the connection is inbound, and closes the connection.
    func refuse(_ connection: PeerConnection, _ reason: String, at now: Instant) {
        limiter.warn(
            "refuse \(connection.address.ip) \(reason)", at: now, "raft: \(connection.address) refused: \(reason)")
        if !connection.isDialed { connection.sayLast(.refusal(reason)) }
        forget(connection.token)
        if case .dialed(let peer, let lane) = connection.purpose {
            refused(peer, lane, at: connection.address, "this node refuses it: \(reason)", now)
        }
    }

    private func refused(
        _ peer: NodeID, _ lane: RaftMessage.Lane, at address: SocketAddress, _ reason: String, _ now: Instant
    ) {
        links[peer]!.refusalThere = reason
        links[peer]!.failed(at: address)
        links[peer]![lane].refused(at: now)
    }

    private func take(_ body: PeerFrameBody, from connection: PeerConnection, at now: Instant) {
        switch (body, connection.purpose, connection.phase) {
        case (.hello(let hello), .unknown, .greeting):
            greet(connection, hello, at: now)
        case (.welcome(let welcome), .dialed(let peer, let lane), .greeting):
            welcomed(connection, by: welcome, as: peer, lane, at: now)
        case (.refusal(let reason), .dialed(let peer, let lane), _):
            limiter.warn(
                "refused by \(peer) \(reason)", at: now,
                "raft: node \(peer) at \(connection.address) refuses this node: \(reason)")
            forget(connection.token)
            refused(peer, lane, at: connection.address, "it refuses this node: \(reason)", now)
        case (.removed, .dialed(let peer, let lane), .greeting):
            forget(connection.token)
            links[peer]![lane].refused(at: now)
            events.append(.removed(by: peer))
        case (.message(let message), .accepted(let peer, _), .open):
            heard(peer, at: now)
            events.append(.message(message, from: peer))
        case (.info(let blob), .accepted(let peer, _), .open):
            heard(peer, at: now)
            events.append(.info(blob, from: peer))
        case (.note(let note), .accepted(let peer, _), .open):
            if hears(note, from: peer, on: connection, at: now) { return }
            heard(peer, at: now)
            events.append(.note(note, from: peer))
        case (.hello, _, _), (.welcome, _, _), (.refusal, _, _), (.removed, _, _), (.message, _, _), (.info, _, _),
            (.note, _, _):
            refuse(connection, "unexpected frame", at: now)
        }
    }

    private func greet(_ connection: PeerConnection, _ hello: HandshakeHello, at now: Instant) {
        if let problem = objection(to: connection, as: hello.from) { return refuse(connection, problem, at: now) }
        let title = QualifiedClusterName(hello.cluster)
        if title.name == local.cluster.name, removed.contains(hello.from) {
            return dismiss(connection, hello.from, at: now)
        }
        if let problem = objection(to: hello, of: title) {
            if links[hello.from] != nil { links[hello.from]!.refusalHere = "this node refuses it: \(problem)" }
            return refuse(connection, problem, at: now)
        }
        adopt(title.life)
        for older in connections.values where older.purpose == .accepted(hello.from, hello.lane) {
            forget(older.token)
        }
        connection.purpose = .accepted(hello.from, hello.lane)
        connection.phase = .open
        connection.deadline = nil
        connection.parser.bodyLimit = PeerFrame.bodyLimit
        let welcome = HandshakeWelcome(from: local.id, incarnation: local.incarnation)
        connection.queue(.welcome(welcome))
        flush(connection, at: now)
    }

    private func heard(_ peer: NodeID, at now: Instant) {
        links[peer]?.heard(at: now)
    }

    /// Handles `payload` if it is a `StartHistoryMessage`, and returns false if it is meant for the host. That message
    /// precedes all others, so nothing is ever accepted from a node whose data was rolled back.
    private func hears(_ note: [UInt8], from peer: NodeID, on connection: PeerConnection, at now: Instant) -> Bool {
        do throws(BinaryDecodingError) {
            guard let claim = try StartHistoryMessage(note) else { return false }
            switch memory.meet(peer, incarnation: registry.incarnations[peer] ?? 0, claim) {
            case .known: heard(peer, at: now)
            case .news:
                heard(peer, at: now)
                events.append(.learnt(memory))
            case .setBack:
                let reason = Self.setBackReason(peer)
                links[peer]?.refusalHere = "this node refuses it: \(reason)"
                refuse(connection, reason, at: now)
            }
        } catch { refuse(connection, "protocol error: \(error)", at: now) }
        return true
    }

    private func dismiss(_ connection: PeerConnection, _ former: NodeID, at now: Instant) {
        limiter.warn(
            "removed \(former)", at: now, "raft: \(connection.address) refused: node \(former) was removed")
        connection.sayLast(.removed)
        forget(connection.token)
    }

    /// Makes a joining node permanently adopt the cluster incarnation of the first peer whose hello addresses it by its
    /// ID.
    private func adopt(_ life: QualifiedClusterName.IncarnationState) {
        guard local.cluster.life == .unknown, life != .unknown else { return }
        local.cluster.life = life
        if case .later(let incarnation) = life {
            registry.cluster = incarnation
            events.append(.met(registry))
        }
    }

    private func objection(to hello: HandshakeHello, of title: QualifiedClusterName) -> String? {
        guard title.goes(with: local.cluster) else {
            let answer = "it belongs to cluster '\(title)', but this is cluster '\(local.cluster)'"
            guard title.name == local.cluster.name else { return answer }
            return answer + ": one of them was restored or forced into a new cluster, so they must not mix; empty the "
                + "data directory of the outdated node, then restore it the same way or let it rejoin"
        }
        if hello.to != local.id { return "it expects node \(hello.to), but this is node \(local.id)" }
        guard links[hello.from] != nil else {
            return "node \(hello.from) is not among the peers of this node; add it there, or correct its id"
        }
        return knows(hello.from, hello.incarnation) ? nil : Self.strangerReason(hello.from)
    }
}
