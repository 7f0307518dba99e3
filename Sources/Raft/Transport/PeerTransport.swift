import CLinux
import Glibc
import Posix
import TLS

/// Manages the connections between this node and its peers. It runs on the consensus thread and uses that thread's
/// poller.
///
/// Each node dials every peer twice: a control lane for the small messages that maintain leadership, and a bulk lane
/// for entries and snapshots. It accepts the same two lanes from every peer. Messages flow only from the dialing node.
/// A message that cannot be sent is dropped, because Raft resends whatever still matters.
package final class PeerTransport {
    package struct LocalNode: Sendable {
        package var cluster: ClusterNameAndIncarnation
        package var id: NodeID
        package var incarnation: UInt64
        package var starts: NodeStartHistory
        package var timing: LeaseTiming

        package init(
            cluster: ClusterNameAndIncarnation, id: NodeID, incarnation: UInt64,
            starts: NodeStartHistory = NodeStartHistory(), timing: LeaseTiming
        ) {
            self.timing = timing
            self.cluster = cluster
            self.id = id
            self.incarnation = incarnation
            self.starts = starts
        }
    }

    package enum Event: Sendable {
        case message(RaftMessage, from: NodeID)
        case info([UInt8], from: NodeID)
        /// A peer's control lane was admitted. This comes before any message of its process.
        case introduction(NodeStartHistoryMessage, of: NodeID)
        case peerMessage([UInt8], from: NodeID)
        case logComparison(LogComparisonMessage, from: NodeID)
        /// A connection to the Raft port that is meant for the application rather than for consensus, such as a peer
        /// cache fetch (see `NonRaftConnectionPreface`). The receiver owns the descriptor.
        case hostConnection(Int32, tag: UInt64)
        /// The peer's connection closed and reconnecting failed with ECONNREFUSED, which proves that its process is
        /// dead.
        case processGone(NodeID)
        /// The given peer reports that this node was removed from the cluster.
        case removed(by: NodeID)
        /// The recorded IDs of the cluster or of the peers' data directories have changed, for example on first contact
        /// with a peer, and must be persisted.
        case registryChanged(PeerIncarnationFile)
        /// A connection from a peer has ended, perhaps with its process.
        case inboundConnectionLost
    }

    static let controlQueueBytes = 1 << 20
    static let bulkQueueBytes = 16 << 20
    static let handshakeTimeout = Nanoseconds.seconds(1)
    static let acceptBackoff = Nanoseconds.milliseconds(100)
    static let userTimeout = Nanoseconds.seconds(2)
    private static let maxBridgedStall: Nanoseconds = .seconds(5)
    /// A peer message that only makes a silent connection time out.
    static let keepAlive: [UInt8] = [0xC6]
    private static let keepAliveInterval = Nanoseconds.seconds(1)

    var local: LocalNode
    var certificate: NodeCertificate?
    var policy: PeerPolicy
    /// The time at which to look for a connection that predates the current `policy`.
    var nextRenewal = Instant.distantFuture
    let poller: SharedPoller
    let listener: FileDescriptor
    let listenerToken: UInt64
    var registry: PeerIncarnationFile
    /// Without a delegate, this node claims an empty log and admits any data.
    package weak var delegate: (any PeerAdmissionDelegate)?
    var links: [NodeID: PeerLink] = [:]
    /// The total number of outbound connections to peers opened so far, counting both control and bulk connections.
    var openedCount: UInt64 = 0
    /// A counter that increases whenever an outbound connection opens or any connection closes.
    var connectionChanges: UInt64 { openedCount + closedCount }
    private var closedCount: UInt64 = 0
    /// The removed members, which are notified of their removal when they reconnect.
    var removed: Set<NodeID> = []
    var connections: [UInt64: PeerConnection] = [:]
    var events: [Event] = []
    /// The events that `drainEvents` returned last. The array is retained so that its storage can be reused.
    private var drainedEvents: [Event] = []
    private var logThrottles: [String: LogThrottle] = [:]
    let resolve: (String) -> Bool
    let scratch = UnsafeMutableRawBufferPointer.allocate(byteCount: 64 << 10, alignment: 16)
    private var nextToken: UInt64
    private(set) var info: [UInt8] = []
    /// Whether any peer may still be waiting for the newest status data that this node published with `publish(info:)`.
    var needsInfo = false
    private var nextKeepAlive = Instant.zero
    /// The connections that have queued output since the last `flush`, except those that are waiting to become
    /// writable.
    var connectionsToFlush: [PeerConnection] = []
    /// The token of a connection that `receiveFastPathFrame` has already read, so that `handle` skips its event.
    var alreadyReadToken: UInt64?
    /// The time at which to resume accepting connections after a failure, such as running out of descriptors.
    var acceptResumesAt: Instant?
    /// Counts the handshake steps of unauthenticated connections, so that the least recently served one goes first.
    var handshakeStepCount: UInt64 = 0
    /// The earliest time at which `flush` checks the lanes for stalls again.
    var nextStallCheck = Instant.zero
    /// The time by which `flush` must be called for that check. It is separate from `nextDeadline`, so that it does not
    /// end the heartbeat fast path.
    var stallCheckDeadline = Instant.distantFuture

    /// - Parameter certificate: If set, all connections use TLS, and a peer is accepted only if its certificate names
    ///   it.
    /// - Parameter firstToken: The lowest poller token that the transport uses. It also owns all higher ones.
    /// - Parameter resolve: Starts the DNS lookup of an address. The result must be passed to `handleResolution`.
    package init(
        local: LocalNode, certificate: NodeCertificate? = nil, policy: PeerPolicy = PeerPolicy(),
        listener: consuming FileDescriptor,
        registry: PeerIncarnationFile,
        poller: SharedPoller, firstToken: UInt64,
        resolve: @escaping (String) -> Bool
    ) throws(SystemError) {
        self.local = local
        self.certificate = certificate
        self.policy = policy
        self.listener = listener
        self.registry = registry
        self.poller = poller
        self.resolve = resolve
        listenerToken = firstToken
        nextToken = firstToken + 1
        try poller.add(self.listener.raw, .read, token: listenerToken)
    }

    deinit { scratch.deallocate() }

    /// Replaces the list of peer addresses. Connections to peers whose address is unchanged stay open.
    package func connect(to peers: [PeerAddress], removed: Set<NodeID> = []) {
        self.removed = removed
        let addresses = Dictionary(peers.filter { $0.id != local.id }.map { ($0.id, $0) }) { first, _ in first }
        for (id, link) in links where addresses[id]?.address != link.address {
            for token in connections.values.filter({ $0.hasPeer(id) }).map(\.token) { removeConnection(token) }
            links[id] = nil
        }
        for (id, address) in addresses where links[id] == nil { links[id] = PeerLink(address) }
    }

    /// Queues a Raft message for the next `flush`. Returns false if it was dropped and will certainly not be sent.
    @discardableResult
    package func send(_ message: RaftMessage, to peer: NodeID) -> Bool {
        if message.lane == .bulk, let link = links[peer], !hasAdmittedControlLane(link) {
            // The peer's version is unknown, and the first release would skip the entries that it cannot read.
            link.framesDropped += 1
            return false
        }
        return send(.message(message), to: peer, on: message.lane)
    }

    /// Returns nil unless datagrams may be exchanged with the peer. They only bridge stalls, because a leader that cannot
    /// connect replicates nothing, and must not stay in office. That also limits the effect of a replayed datagram.
    func datagramAddress(of peer: NodeID, at now: Instant) -> SocketAddress? {
        guard let link = links[peer], link.inboundRefusal == nil, link.outboundRefusal == nil,
            let heardAt = link.packetLoss.lastActivity, now - heardAt < Self.maxBridgedStall
        else { return nil }
        return link.control.lastAddress
    }

    /// Queues a message for the application (`RaftApplication`) of `peer` on the bulk connection. Returns false if it
    /// was dropped and will certainly not be sent.
    @discardableResult
    package func send(peerMessage: [UInt8], to peer: NodeID, requiresTLS: Bool = false) -> Bool {
        if requiresTLS, links[peer]?.bulk.openToken.flatMap({ connections[$0] })?.usesTLS != true { return false }
        return fits(peerMessage, PeerFrameBody.maxPeerMessageBytes)
            && send(.peerMessage(peerMessage), to: peer, on: .bulk)
    }

    /// Sends a part of `series`, unless an earlier part was dropped or went out on another connection.
    @discardableResult
    package func send(peerMessage: [UInt8], to peer: NodeID, requiresTLS: Bool, series: UInt64) -> Bool {
        guard let link = links[peer] else { return false }
        let token: UInt64? = link.bulk.openToken
        let isIntact: Bool = link.series?.id != series || link.series?.token == token
        let isQueued: Bool = isIntact && send(peerMessage: peerMessage, to: peer, requiresTLS: requiresTLS)
        link.series = (series, isQueued ? token : nil)
        return isQueued
    }

    /// Checks a payload against its size limit and logs an error if it is too large, because the peer would close the
    /// connection.
    private func fits(_ bytes: [UInt8], _ limit: Int) -> Bool {
        if bytes.count > limit {
            Log.error("raft: not sending a message of \(bytes.count) bytes; the limit is \(limit)")
        }
        return bytes.count <= limit
    }

    private func send(_ body: PeerFrameBody, to peer: NodeID, on lane: RaftMessage.Lane) -> Bool {
        guard let link = links[peer] else { return false }
        if let token = link[lane].openToken, let connection = connections[token] {
            if !connection.awaitsWritable { connectionsToFlush.append(connection) }
            if connection.queue(body) { return true }
        }
        links[peer]!.framesDropped += 1
        return false
    }

    /// Schedules `info` to be sent to every peer. It replaces any earlier value that has not been sent yet.
    package func publish(info: [UInt8]) {
        guard fits(info, PeerFrameBody.maxInfoBytes) else { return }
        self.info = info
        for id in links.keys { links[id]?.needsInfo = true }
        needsInfo = true
    }

    /// Writes as much queued output as the sockets accept, starting with the control connections, which carry
    /// heartbeats. The rest is sent when the sockets become writable.
    package func flush(at now: Instant) {
        if needsInfo {
            queueInfo()
            queueKeepAlives(at: now)
        }
        if !connectionsToFlush.isEmpty {
            for connection in connectionsToFlush where connection.lane == .control { flush(connection, at: now) }
            for connection in connectionsToFlush where connection.lane == .bulk { flush(connection, at: now) }
            connectionsToFlush.removeAll(keepingCapacity: true)
        }
        checkStallsIfDue(at: now)
    }

    /// The control lane between two followers is otherwise silent until an election, so it would stay open to a dead
    /// machine. They go out with the info, because a timer of their own would interrupt the heartbeat fast path.
    private func queueKeepAlives(at now: Instant) {
        guard now >= nextKeepAlive else { return }
        nextKeepAlive = now + Self.keepAliveInterval
        for (peer, link) in links where link.control.openToken != nil {
            _ = send(.peerMessage(Self.keepAlive), to: peer, on: .control)
        }
    }

    private func queueInfo() {
        needsInfo = false
        for link in links.values where link.needsInfo {
            guard let token = link.bulk.openToken, let connection = connections[token] else { continue }
            guard connection.output.isEmpty, !connection.isHolding else {
                needsInfo = true
                continue
            }
            connectionsToFlush.append(connection)
            connection.queue(.info(info))
            link.needsInfo = false
        }
    }

    func flush(_ connection: PeerConnection, at now: Instant) {
        if connection.isRemoved { return }
        do throws(SystemError) {
            try connection.flush()
            let awaitsWritable = !connection.output.isEmpty
            guard awaitsWritable != connection.awaitsWritable else { return }
            connection.awaitsWritable = awaitsWritable
            try poller.modify(connection.descriptor, awaitsWritable ? [.read, .write] : .read, token: connection.token)
        } catch {
            dropConnection(connection, error, at: now)
        }
    }

    private static let readEvents: EpollEvents = [.read, .peerClosed, .hangUp, .error]

    /// Handles one poller event. Events of unauthenticated connections must go through `serveUnauthenticated`.
    package func handle(token: UInt64, readiness: EpollEvents, at now: Instant) {
        if token == alreadyReadToken {
            alreadyReadToken = nil
            return
        }
        guard let connection = connections[token] else { return }
        if case .probe(let peer, let lane) = connection.purpose { return finishProbe(connection, peer, lane, at: now) }
        if connection.phase == .connecting, case .dialed(let peer, let lane) = connection.purpose {
            return finishConnecting(connection, peer, lane, at: now)
        }
        if !readiness.isDisjoint(with: Self.readEvents) { receive(on: connection, at: now) }
        if readiness.contains(.write) { flush(connection, at: now) }
    }

    /// The stage of a consensus loop iteration in which a peer connection's events are handled.
    package enum Priority: Equatable, Sendable {
        case control
        /// Connections for log entries and snapshots are handled after all control connections have been read, so that
        /// they do not delay heartbeats.
        case bulk
        /// Unauthenticated connections are handled at the very end of a consensus loop iteration, by
        /// `serveUnauthenticated`.
        case unauthenticated
    }

    package func priority(of token: UInt64) -> Priority {
        guard let connection = connections[token] else { return token == listenerToken ? .unauthenticated : .control }
        if connection.isUnauthenticated { return .unauthenticated }
        return connection.lane == .bulk ? .bulk : .control
    }

    package var nextDeadline: Instant {
        var deadline = min(acceptResumesAt ?? .distantFuture, nextRenewal)
        for link in links.values { deadline = min(deadline, link.control.nextAttempt, link.bulk.nextAttempt) }
        for connection in connections.values { deadline = min(deadline, connection.deadline ?? .distantFuture) }
        return deadline
    }

    package func tick(at now: Instant) {
        certificate?.logExpiryWarning(at: now)
        for (id, link) in links where link.isAccepted(at: now) { markPeerConnected(id) }
        guard nextDeadline <= now else { return }
        if nextRenewal <= now { renewOutdatedConnection(at: now) }
        if let instant = acceptResumesAt, instant <= now {
            acceptResumesAt = nil
            try? poller.modify(listener.raw, .read, token: listenerToken)
        }
        for connection in connections.values.filter({ $0.deadline.map { $0 <= now } ?? false }) {
            dropConnection(connection, "no handshake within \(Self.handshakeTimeout)", at: now)
        }
        for id in links.keys.sorted() {
            for lane in [RaftMessage.Lane.control, .bulk] where links[id]![lane].nextAttempt <= now {
                dial(id, lane, at: now)
            }
        }
    }

    /// Stops reporting that the peer is refused as rolled back, because the delegate will admit its next connection.
    func forgetRollback(of peer: NodeID) {
        if isRolledBack(peer) { links[peer]?.inboundRefusal = nil }
    }

    private func isRolledBack(_ peer: NodeID) -> Bool { links[peer]?.inboundRefusal?.cause == .rolledBack }

    /// The peers that refuse this node because its data directory was rolled back.
    var rollbackReporters: [NodeID] { links.compactMap { reportsRollback($0.value) ? $0.key : nil } }

    private func reportsRollback(_ link: PeerLink) -> Bool { link.outboundRefusal?.cause == .rolledBack }

    package func drainEvents() -> [Event] {
        if events.isEmpty { return [] }
        swap(&events, &drainedEvents)
        events.removeAll(keepingCapacity: true)
        return drainedEvents
    }

    package struct PeerState: Sendable {
        package var id: NodeID
        package var address: String
        package var resolved: SocketAddress?
        package var isConnected: Bool
        package var lastReceived: Instant?
        package var framesDropped: UInt64
        /// The reason why this node refuses the peer or the peer refuses this node, or nil if neither does.
        package var refusal: PeerRefusal?
        /// Whether small packets reach the peer but large ones do not, which suggests an MTU problem.
        package var losesLargePackets: Bool
        package var missesReports: Bool
        package var stallsHandshakes: Bool
        /// Whether this node has dialed the peer without TLS.
        package var usesPlaintext: Bool
        /// The address of a machine that is refused because it claims the peer's ID.
        package var clone: IPAddress?
        /// Whether this node refuses the peer because the peer's data directory was rolled back.
        package var isRolledBack: Bool
        /// Whether the peer refuses this node because this node's data directory was rolled back.
        package var reportsRollback: Bool
        /// Whether this node refuses the peer because of its version.
        package var isOutdated: Bool
    }

    package func peers(at now: Instant) -> [PeerState] {
        links.keys.sorted().map { id in
            let link = links[id]!
            return PeerState(
                id: id, address: link.address, resolved: link.resolved,
                isConnected: link.control.openToken != nil, lastReceived: link.packetLoss.lastActivity,
                framesDropped: link.framesDropped, refusal: link.inboundRefusal ?? link.outboundRefusal,
                losesLargePackets: link.packetLoss.losesLargePackets(at: now),
                missesReports: link.packetLoss.missesReports(at: now),
                stallsHandshakes: link.packetLoss.stallsHandshakes(at: now),
                usesPlaintext: [link.control.openToken, link.bulk.openToken].contains { token in
                    token.flatMap { connections[$0] }?.usesTLS == false
                }, clone: link.clones.clone(at: now),
                isRolledBack: isRolledBack(id), reportsRollback: reportsRollback(link),
                isOutdated: link.inboundRefusal?.cause == .outdated)
        }
    }

    func allocateToken() -> UInt64 {
        defer { nextToken += 1 }
        return nextToken
    }

    /// Unregisters a connection without logging or scheduling a redial.
    func removeConnection(_ token: UInt64) {
        guard let connection = connections.removeValue(forKey: token) else { return }
        poller.remove(connection.descriptor)
        connection.isRemoved = true
        closedCount += 1
    }
}

extension PeerTransport {
    /// Logs at most one warning per subject and interval, so that a peer that retries forever cannot flood the log.
    func warnThrottled(_ subject: String, at now: Instant, _ message: @autoclosure () -> String) {
        if logThrottles.next(for: subject, at: now) != nil { Log.warning(message()) }
    }
}
