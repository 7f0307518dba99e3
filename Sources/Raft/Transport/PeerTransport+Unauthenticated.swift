import Glibc
import Posix
import TLS

/// Connections whose remote end has not proved its identity yet. Together they get one handshake step per iteration of
/// the consensus loop, after all other work, because a TLS handshake costs as much as hundreds of heartbeats and anyone
/// can start one.
extension PeerTransport {
    /// The maximum number of unauthenticated inbound connections to the Raft port. Connections of authenticated peers
    /// do not count toward it.
    static let maxUnauthenticated = 128
    /// The maximum number of unauthenticated connections from one IP address that is not a peer's.
    static let maxUnauthenticatedPerAddress = 32
    private static let acceptsPerTurn = 16

    /// Accepts new connections and performs one step of one handshake. Outbound connections have priority, followed by
    /// those from a peer's address, and ties go to the one that has waited longest. The poller reports the remaining
    /// connections again in the next loop iteration.
    package func serveUnauthenticated(_ events: [(token: UInt64, readiness: EpollEvents)], at now: Instant) {
        var next: (event: (token: UInt64, readiness: EpollEvents), rank: (UInt64, UInt64))?
        for event in events {
            if event.token == listenerToken { accept(at: now) }
            guard let connection = connections[event.token], connection.isUnauthenticated, !divertToHost(connection)
            else {
                continue
            }
            let rank = (
                connection.isDialed ? 0 : isPeerAddress(connection.address.ip) ? 1 : 2 as UInt64,
                connection.lastServedStep
            )
            if next.map({ rank < $0.rank }) ?? true { next = (event, rank) }
        }
        guard let event = next?.event else { return }
        handshakeStepCount += 1
        connections[event.token]?.lastServedStep = handshakeStepCount
        handle(token: event.token, readiness: event.readiness, at: now)
        // SCHED_FIFO has no time slices, so a series of steps would starve another node's thread on this processor.
        sched_yield()
    }

    package var hasEvents: Bool { !events.isEmpty }

    private func isPeerAddress(_ ip: IPAddress) -> Bool { links.values.contains { $0.hasAddress(ip) } }

    /// The peer's timeout starts earlier than this node's, so it usually closes a stalled connection first.
    func recordIfStalled(_ inbound: PeerConnection, at now: Instant) {
        guard let deadline = inbound.deadline, deadline - now < Self.handshakeTimeout / 2 else { return }
        for link in links.values where link.hasAddress(inbound.address.ip) {
            link.packetLoss.recordStalledHandshake(at: now)
        }
    }

    func accept(at now: Instant) {
        for _ in 0..<Self.acceptsPerTurn {
            var address = SocketAddress(ip: IPAddress(v4: 0), port: 0)
            do throws(SystemError) {
                guard let socket = try Socket.accept(from: listener.raw, peer: &address) else { return }
                addInbound(socket, from: address, at: now)
            } catch {
                warnThrottled("accept", at: now, "raft: \(error); peers may be unable to connect until this is fixed")
                acceptResumesAt = now + Self.acceptBackoff
                try? poller.modify(listener.raw, [], token: listenerToken)
                return
            }
        }
    }

    private func addInbound(_ socket: consuming FileDescriptor, from address: SocketAddress, at now: Instant) {
        guard reserveSlot(for: address, at: now) else {
            return warnThrottled(
                "places", at: now,
                "raft: \(address) refused: too many unauthenticated connections")
        }
        Socket.setNoDelay(socket.raw)
        let token = allocateToken()
        let session: InMemoryTLSConnection?
        do throws(TLSError) { session = try makeSession(.server) } catch {
            return warnThrottled("accepted", at: now, "raft: \(address) refused: \(error)")
        }
        let connection = PeerConnection(
            socket, token: token, address: address, purpose: .unidentified,
            phase: session == nil ? .handshake : .tlsHandshake,
            deadline: now + Self.handshakeTimeout, queueLimit: Self.controlQueueBytes, session: session)
        do throws(SystemError) {
            try poller.add(connection.descriptor, .read, token: token)
            connections[token] = connection
        } catch {
            warnThrottled("accepted", at: now, "raft: \(address) refused: \(error)")
        }
    }

    /// Returns whether a new connection from `address` may be admitted. If all slots are taken, a connection from a
    /// peer's address evicts the oldest one from an unknown address.
    private func reserveSlot(for address: SocketAddress, at now: Instant) -> Bool {
        let unauthenticated = connections.values.filter { $0.purpose == .unidentified }
        guard isPeerAddress(address.ip) else {
            let fromSameAddress = unauthenticated.count { $0.address.ip == address.ip }
            return fromSameAddress < Self.maxUnauthenticatedPerAddress
                && unauthenticated.count < Self.maxUnauthenticated
        }
        if unauthenticated.count < Self.maxUnauthenticated { return true }
        let others = unauthenticated.filter { !isPeerAddress($0.address.ip) }
        guard let oldest = others.min(by: { $0.token < $1.token }) else { return false }
        dropConnection(oldest, "evicted in favor of a connection from a peer", at: now)
        return true
    }
}
