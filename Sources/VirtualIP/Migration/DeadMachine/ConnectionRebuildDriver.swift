import CLinux
import Glibc
import Posix

/// Performs the I/O of one `ConnectionRebuildStateMachine`, from the claim of the addresses until every connection is resumed or
/// reset.
struct ConnectionRebuildDriver: ~Copyable {
    /// How long to wait for a client to retransmit its unacknowledged bytes. A later retransmission would be too late
    /// to be useful.
    private static let retransmissionTimeout = Nanoseconds.milliseconds(300)
    /// An owner that has returned waits for the rebuild to end, and gives up its connections after 0.5 s.
    private static let stopTimeout: Nanoseconds = .milliseconds(100)
    private static let pollInterval = Nanoseconds.milliseconds(2)
    /// The maximum size of an IPv4 header plus a TCP header.
    private static let maxHeaderBytes = 120
    /// The raw sockets also get all segments of the connections that already continue, which must not delay the others.
    private static let maxSegmentsPerTurn = 2048

    private struct PendingRetransmission {
        var connection: MigratedConnection
        var image: TCPConnectionImage
        var unacknowledged: Int
        var deadline: Instant
    }

    /// A connection that has acknowledged bytes, so that its former owner cannot continue it.
    private struct RetransmittedRequest {
        var connection: MigratedConnection
        var record: ConnectionRebuildRecord
        /// Nil if the request must not be served.
        var check: StaleResponseCheck?
    }

    private(set) var outcome = ConnectionRebuildOutcome()
    /// The connections that were restored, and of which no other copy may continue.
    private(set) var restored: Set<TCPFlow> = []
    /// Whether the other connections are left alone, because their owner may yet return.
    private let defersResets: Bool
    private let host: any ConnectionMigrationDelegate
    private var rebuild: ConnectionRebuildStateMachine
    private var tunnels: TunnelRebuildStateMachine
    /// The number of tunnels that were passed to `TunnelProbation`, which counts their outcome.
    private(set) var restoredTunnels = 0
    private var earlyResets: EarlyConnectionResets
    private var sockets: [IPAddress: RawTCPSocket] = [:]
    private var awaitingData: [PendingRetransmission] = []
    private var retransmitted: [ConnectionRebuildRecord.Flow: RetransmittedRequest] = [:]
    private var ready: [MigratedConnection] = []
    private var buffer = [UInt8](repeating: 0, count: maxHeaderBytes)

    init(_ records: [ConnectionRebuildRecord], _ host: any ConnectionMigrationDelegate, defersResets: Bool) {
        self.defersResets = defersResets
        self.host = host
        for address in Set(records.map(\.local.ip)) {
            do throws(SystemError) { sockets[address] = try RawTCPSocket(at: address) } catch {
                Log.warning("vip: cannot restore connections to \(address): \(error)")
            }
        }
        let sockets = sockets
        let reachable = records.filter { sockets[$0.local.ip] != nil }
        let others = reachable.filter { $0.tunnel == nil }
        earlyResets = EarlyConnectionResets(defersResets ? [] : others, at: .now())
        rebuild = ConnectionRebuildStateMachine(others, at: .now())
        tunnels = TunnelRebuildStateMachine(reachable, at: .now())
    }

    /// Whether every peer has answered or timed out, so that the kernel may reset unknown connections again.
    private var isProbingFinished: Bool { rebuild.isFinished && tunnels.isFinished }
    private var hasPendingRequests: Bool { !awaitingData.isEmpty || !retransmitted.isEmpty }

    /// Resumes as many of a dead machine's connections as possible, and returns when each is decided or, for a tunnel,
    /// on `probation`. `allowResets` must stop the dropping of outgoing RSTs. Connections that cannot continue are added
    /// to `resetter`.
    ///
    /// - Parameter hasOwnerReturned: Ends the rebuild early, because the owner continues the other connections.
    mutating func run(
        _ resetter: inout ConnectionResetter, _ probation: inout TunnelProbation, until hasOwnerReturned: () -> Bool,
        allowResets: () -> Void
    ) {
        var (ending, areResetsAllowed): ([ConnectionRebuildRecord], Bool) = ([], false)
        while !areResetsAllowed || hasPendingRequests {
            if hasOwnerReturned() { return stopEarly(&resetter, allowResets: allowResets) }
            for action in rebuild.turn(at: .now()) {
                switch action {
                case .probe(let record): sockets[record.local.ip]?.sendProbe(record)
                case .restore: preconditionFailure("only an answer restores a connection")
                case .allowResets(let records): ending = records
                }
            }
            for probe in tunnels.turn(at: .now()) {
                let (local, peer) = (probe.flow.local.ip, probe.flow.peer.ip)
                sockets[local]?.send(probe.segment.encoded(from: local, to: peer), to: peer)
            }
            if !isProbingFinished { probeForEarlyResets() }
            receiveSegments { driver, segment, socket, peer in
                driver.handleProbeReply(segment, on: socket, from: peer, &resetter, &probation)
            }
            if isProbingFinished, !areResetsAllowed {
                areResetsAllowed = true
                allowResets()
                end(ending + ConnectionRebuildRecord.all(of: tunnels.ended), &resetter)
            }
            checkRetransmissions()
            decideRequests(&resetter, mayReset: isProbingFinished)
            probation.turn(&resetter)
            resetter.turn()
            let earlyResetsAt = isProbingFinished ? nil : earlyResets.nextDeadline
            wait(atMostUntil: [resetter.nextDeadline, probation.nextDeadline, earlyResetsAt].compactMap(\.self).min())
        }
        outcome.ended += rebuild.outcome.ended + tunnels.outcome.ended
        outcome.gone += rebuild.outcome.gone + tunnels.outcome.gone
    }

    private mutating func stopEarly(_ resetter: inout ConnectionResetter, allowResets: () -> Void) {
        allowResets()
        for index in awaitingData.indices { awaitingData[index].deadline = .zero }
        checkRetransmissions()
        let deadline: Instant = .now() + Self.stopTimeout
        decideRequests(&resetter, mayReset: true)
        while !retransmitted.isEmpty {
            Poll.wait(forInput: sockets.values.map(\.raw), until: deadline)
            receiveSegments { _, _, _, _ in }
            if Instant.now() >= deadline {
                for flow in retransmitted.keys where retransmitted[flow]?.check?.verdict == nil {
                    retransmitted[flow]?.check = nil
                }
            }
            decideRequests(&resetter, mayReset: true)
        }
    }

    private func end(_ records: [ConnectionRebuildRecord], _ resetter: inout ConnectionResetter) {
        if !defersResets { resetter.add(records) }
    }

    private mutating func probeForEarlyResets() {
        let addresses = Set(sockets.keys)
        for record in earlyResets.turn(at: .now(), openFlows: { SocketDiagnostics.knownFlows(to: addresses) }) {
            sockets[record.local.ip]?.sendProbe(record)
        }
    }

    /// Passes each segment to the `StaleResponseCheck` of its connection, or else to `handleOther`.
    private mutating func receiveSegments(
        _ handleOther: (inout Self, TCPSegmentHeader, RawTCPSocket, _ peer: IPAddress) -> Void
    ) {
        for (address, socket) in sockets {
            for _ in 0..<Self.maxSegmentsPerTurn {
                guard let (bytes, total, peer) = socket.receive(&buffer) else { break }
                guard let segment = TCPSegmentHeader(parsing: buffer[bytes], total: total) else { continue }
                let flow: ConnectionRebuildRecord.Flow = ConnectionRebuildRecord.Flow(
                    local: SocketAddress(ip: address, port: segment.destinationPort),
                    peer: SocketAddress(ip: peer, port: segment.sourcePort))
                if retransmitted[flow] == nil {
                    handleOther(&self, segment, socket, peer)
                } else {
                    retransmitted[flow]?.check?.handleSegment(segment)
                }
            }
        }
    }

    private mutating func handleProbeReply(
        _ segment: TCPSegmentHeader, on socket: RawTCPSocket, from peer: IPAddress,
        _ resetter: inout ConnectionResetter, _ probation: inout TunnelProbation
    ) {
        let address: IPAddress = socket.local
        if let reset = earlyResets.handleSegment(segment, at: address, from: peer) {
            socket.send(reset.encoded(from: address, to: peer), to: peer)
        } else if case .restore(let image, let unacknowledged) = rebuild.handleSegment(segment, at: address, from: peer)
        {
            restore(image, unacknowledged, &resetter)
        } else if let restoration = tunnels.handleSegment(segment, at: address, from: peer) {
            probation.restore(restoration)
            restored.formUnion(restoration.image.flows)
            restoredTunnels += 1
        }
    }

    private mutating func restore(
        _ image: TCPConnectionImage, _ unacknowledged: Int, _ resetter: inout ConnectionResetter
    ) {
        do throws(SystemError) {
            let filter =
                defersResets && unacknowledged > 0
                ? RetransmittedRequestCheck.filter(startingAt: image.receiveSequence) : nil
            let connection = try MigratedConnection(resuming: TCPRepairSocket.restored(image), filter: filter)
            restored.insert(image.flow)
            if unacknowledged == 0 {
                ready.append(connection)
                outcome.restored += 1
            } else {
                awaitingData.append(
                    PendingRetransmission(
                        connection: connection, image: image, unacknowledged: unacknowledged,
                        deadline: .now() + Self.retransmissionTimeout))
            }
        } catch {
            // Restoring failed, so the client is reset instead. If it has opened a new connection from the same port,
            // that one is not disturbed.
            Log.debug("vip: cannot take over the connection from \(image.peer): \(error)")
            end([ConnectionRebuildRecord(image, slot: 0)], &resetter)
            outcome.ended += 1
        }
    }

    /// Starts a `StaleResponseCheck` for each rebuilt connection whose retransmitted request is safe to process.
    private mutating func checkRetransmissions() {
        let now = Instant.now()
        var stillWaiting: [PendingRetransmission] = []
        for pending in awaitingData {
            let raw = pending.connection.socket.descriptor
            // Otherwise the request could arrive between the check and the decision to leave it to its owner.
            if now >= pending.deadline { try? Socket.dropIncomingPackets(raw) }
            var bytes = [UInt8](repeating: 0, count: pending.unacknowledged)
            let count = recv(raw, &bytes, bytes.count, Int32(MSG_PEEK) | Int32(MSG_DONTWAIT))
            if defersResets, count < 0, now >= pending.deadline, Self.abandonIfUntouched(raw) {
                restored.remove(pending.image.flow)
                outcome.ended += 1
            } else if count == pending.unacknowledged || now >= pending.deadline {
                let isSafe: Bool = count == pending.unacknowledged && RetransmittedRequestCheck.isSafeToProcess(bytes)
                let record: ConnectionRebuildRecord = ConnectionRebuildRecord(pending.image, slot: 0)
                retransmitted[record.flow] = RetransmittedRequest(
                    connection: pending.connection, record: record,
                    check: isSafe ? try? Self.startCheck(of: pending.image, raw) : nil)
            } else {
                stillWaiting.append(pending)
            }
        }
        awaitingData = stillWaiting
    }

    private static func startCheck(of image: TCPConnectionImage, _ raw: Int32) throws(SystemError) -> StaleResponseCheck
    {
        try TCPRepairSocket.acceptIncomingPackets(raw)
        let timestamp: UInt32 = try TCPRepairSocket.advanceTimestamp(of: raw, by: StaleResponseCheck.clockJump)
        return StaleResponseCheck(
            image, received: try TCPRepairSocket.queueLengths(of: raw).unread, timestamp: timestamp)
    }

    /// Hands the connections that can continue to the workers. The others are closed once outgoing RSTs are no longer
    /// dropped, and are also passed to `resetter`, because a single RST can be lost.
    private mutating func decideRequests(_ resetter: inout ConnectionResetter, mayReset: Bool) {
        let now: Instant = .now()
        for (flow, var request) in retransmitted {
            for segment in request.check?.turn(at: now) ?? [] {
                sockets[flow.local.ip]?.send(segment.encoded(from: flow.local.ip, to: flow.peer.ip), to: flow.peer.ip)
            }
            let verdict: StaleResponseCheck.Verdict? = request.check.map(\.verdict) ?? .failed
            retransmitted[flow] = nil
            switch verdict {
            case .passed:
                ready.append(request.connection)
                outcome.restored += 1
            case .failed where mayReset:
                Socket.resetOnClose(request.connection.socket.descriptor)
                close(request.connection.socket.descriptor)
                resetter.add([request.record])
                outcome.ended += 1
            case .failed, nil: retransmitted[flow] = request
            }
        }
        host.adopt(ready)
        ready = []
    }

    /// Closes a restored socket silently unless it has acknowledged bytes, which the connection's owner would lack.
    private static func abandonIfUntouched(_ raw: Int32) -> Bool {
        guard (try? TCPRepairSocket.queueLengths(of: raw))?.unread == 0 else { return false }
        TCPRepairSocket.abandon(raw)
        close(raw)
        return true
    }

    /// Blocks until a client's TCP segment arrives, the next probe is due or `other` is reached. While retransmissions
    /// or the owner are awaited, it waits only for a short polling interval.
    private func wait(atMostUntil other: Instant?) {
        var end = Instant.now() + Self.pollInterval
        if !hasPendingRequests, !defersResets,
            let deadline = [rebuild.nextDeadline, tunnels.nextDeadline].compactMap(\.self).min()
        {
            end = min(deadline, other ?? deadline)
        }
        Poll.wait(forInput: sockets.values.map(\.raw), until: end)
    }
}
