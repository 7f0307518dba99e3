import Posix

/// The start history, which opens every inbound connection and decides whether the frames after it take effect.
///
/// The hello is the same in all versions. A version before 0.4.0 shows itself by a first frame that is no start history
/// with a timing, or by one without log summaries on the control lane. The bulk lanes of 0.3.0 and 0.4.0 begin alike,
/// so a bulk lane is not read further until the control lane of the same process has been admitted.
extension PeerTransport {
    func handleFirstFrame(_ body: PeerFrameBody, from peer: NodeID, on connection: PeerConnection, at now: Instant) {
        guard let link = links[peer] else { return }
        do throws(BinaryDecodingError) {
            guard case .peerMessage(let payload) = body, let message = try NodeStartHistoryMessage(payload) else {
                return refuseOutdated(peer, link, at: now)
            }
            if isClone(connection, of: peer, link, message, at: now) {
                let reason: String =
                    "node \(peer) is known at another address; a copy of a machine must join as a new node, with an "
                    + "empty data directory"
                return refuse(connection, reason, at: now)
            }
            switch connection.lane {
            case .control where message.logEnd == nil: refuseOutdated(peer, link, at: now)
            case .control: admitControlLane(connection, of: peer, link, message, at: now)
            case .bulk where hasAdmittedControlLane(link) && link.inboundControl?.start == message.history.newest:
                open(connection, link, at: now)
            case .bulk:
                connection.phase = .awaitingControlLane(message)
                connection.deadline = now + Self.handshakeTimeout
                watch(connection, for: [], at: now)
            }
        } catch { refuse(connection, "protocol error: \(error)", at: now) }
    }

    func hasAdmittedControlLane(_ link: PeerLink) -> Bool {
        link.inboundControl.map { control in connections[control.token] != nil } ?? false
    }

    func closeConnections(replacedBy connection: PeerConnection, where isReplaced: (PeerConnection) -> Bool) {
        for older in connections.values where older.purpose == connection.purpose && older !== connection {
            if isReplaced(older) { removeConnection(older.token) }
        }
    }

    /// Closes all connections in both directions. `dial` opens none until the peer returns with another version.
    private func refuseOutdated(_ peer: NodeID, _ link: PeerLink, at now: Instant) {
        link.inboundRefusal = .outdated(peer)
        link.outboundRefusal = nil
        for connection in connections.values.filter({ $0.hasPeer(peer) }) {
            if connection.isDialed {
                removeConnection(connection.token)
            } else {
                refuse(connection, .outdated(peer), at: now)
            }
        }
        link.control.recordRefusal(at: now)
        link.bulk.recordRefusal(at: now)
    }

    private func admitControlLane(
        _ connection: PeerConnection, of peer: NodeID, _ link: PeerLink, _ message: NodeStartHistoryMessage,
        at now: Instant
    ) {
        if isNewProcess(of: peer, message) { link.packetLoss.recordRestart(at: now) }
        guard delegate?.admits(peer, incarnation: registry.incarnations[peer] ?? 0, message, at: now) != false else {
            return refuseRolledBack(peer, link, at: now)
        }
        open(connection, link, at: now)
        events.append(.introduction(message, of: peer))
        link.inboundControl = (connection.token, message.history.newest)
        for bulk in connections.values.filter({ $0.purpose == .accepted(peer, .bulk) }) {
            guard !bulk.isRemoved, case .awaitingControlLane(let first) = bulk.phase,
                first.history.newest == message.history.newest
            else { continue }
            open(bulk, link, at: now)
            watch(bulk, for: .read, at: now)
            // The frames that arrived together with the start history are already in the parser.
            handleReadResult(.open, on: bulk, at: now)
        }
    }

    /// A process that resumes from a snapshot of its memory could otherwise still use its older connections.
    private func refuseRolledBack(_ peer: NodeID, _ link: PeerLink, at now: Instant) {
        link.inboundRefusal = .rolledBack(peer)
        for connection in connections.values.filter({ $0.hasPeer(peer) && !$0.isDialed }) {
            refuse(connection, .rolledBack(peer), at: now)
        }
    }

    private func open(_ connection: PeerConnection, _ link: PeerLink, at now: Instant) {
        connection.phase = .open
        connection.deadline = nil
        link.recordActivity(at: now)
        closeConnections(replacedBy: connection) { _ in true }
        link.selector.recordInboundConnection(from: connection.address.ip)
    }

    private func isNewProcess(of peer: NodeID, _ message: NodeStartHistoryMessage) -> Bool {
        delegate?.knownStart(of: peer) != message.history.newest
    }

    private func isClone(
        _ connection: PeerConnection, of peer: NodeID, _ link: PeerLink, _ message: NodeStartHistoryMessage,
        at now: Instant
    ) -> Bool {
        let isConnectedElsewhere: Bool = connections.values.contains {
            !$0.isDialed && $0.hasPeer(peer) && $0.address.ip != connection.address.ip
        }
        return link.clones.isClone(
            from: connection.address.ip, isNewProcess: isNewProcess(of: peer, message),
            memberAddress: link.fixedIP, lastActivity: isConnectedElsewhere ? link.packetLoss.lastActivity : nil,
            at: now)
    }

    private func watch(_ connection: PeerConnection, for interest: EpollEvents, at now: Instant) {
        if connection.isRemoved { return }
        do throws(SystemError) { try poller.modify(connection.descriptor, interest, token: connection.token) } catch {
            dropConnection(connection, error, at: now)
        }
    }
}
