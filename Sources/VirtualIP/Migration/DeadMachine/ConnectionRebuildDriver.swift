import CLinux
import Glibc
import Posix

/// Performs the I/O of one `ConnectionRebuildStateMachine`, from the claim of the addresses until every connection is resumed or
/// reset.
struct ConnectionRebuildDriver: ~Copyable {
    /// How long to wait for a client to retransmit its unacknowledged bytes. A later retransmission would be too late
    /// to be useful.
    private static let retransmissionTimeout = Nanoseconds.milliseconds(300)
    private static let pollInterval = Nanoseconds.milliseconds(2)
    /// The maximum size of an IPv4 header plus a TCP header.
    private static let maxHeaderBytes = 120
    /// The raw sockets also get all segments of the connections that already continue, which must not delay the others.
    private static let maxSegmentsPerTurn = 2048

    private struct PendingRetransmission {
        var connection: MigratedConnection
        var record: ConnectionRebuildRecord
        var unacknowledged: Int
        var deadline: Instant
    }

    private(set) var outcome = ConnectionRebuildStateMachine.Outcome()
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
        // The connection to a tunnel's backend may have a record of its own from before the tunnel could be rebuilt.
        let backendFlows = Set(reachable.lazy.compactMap(\.tunnel?.backendFlow))
        let others = reachable.filter { $0.tunnel == nil && !backendFlows.contains($0.flow) }
        earlyResets = EarlyConnectionResets(defersResets ? [] : others, at: .now())
        rebuild = ConnectionRebuildStateMachine(others, at: .now())
        tunnels = TunnelRebuildStateMachine(reachable, at: .now())
    }

    /// Whether every peer has answered or timed out, so that the kernel may reset unknown connections again.
    private var isProbingFinished: Bool { rebuild.isFinished && tunnels.isFinished }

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
        while !areResetsAllowed || !awaitingData.isEmpty {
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
            receiveSegments(&resetter, &probation)
            if isProbingFinished, !areResetsAllowed {
                areResetsAllowed = true
                allowResets()
                end(ending + ConnectionRebuildRecord.all(of: tunnels.ended), &resetter)
            }
            checkRetransmissions(&resetter, mayReset: isProbingFinished)
            host.adopt(ready)
            ready = []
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
        checkRetransmissions(&resetter, mayReset: true)
        host.adopt(ready)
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

    private mutating func receiveSegments(_ resetter: inout ConnectionResetter, _ probation: inout TunnelProbation) {
        for (address, socket) in sockets {
            for _ in 0..<Self.maxSegmentsPerTurn {
                guard let (bytes, total, peer) = socket.receive(&buffer) else { break }
                guard let segment = TCPSegmentHeader(parsing: buffer[bytes], total: total) else { continue }
                if let reset = earlyResets.handleSegment(segment, at: address, from: peer) {
                    socket.send(reset.encoded(from: address, to: peer), to: peer)
                } else if case .restore(let image, let unacknowledged) = rebuild.handleSegment(
                    segment, at: address, from: peer)
                {
                    restore(image, unacknowledged, &resetter)
                } else if let restoration = tunnels.handleSegment(segment, at: address, from: peer) {
                    probation.restore(restoration)
                    restored.formUnion(restoration.image.flows)
                    restoredTunnels += 1
                }
            }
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
                        connection: connection, record: ConnectionRebuildRecord(image, slot: 0),
                        unacknowledged: unacknowledged,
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

    /// Resumes the rebuilt connections whose retransmitted request is safe to process. The others are closed once
    /// outgoing RSTs are no longer dropped, and are also passed to `resetter`, because a single RST can be lost.
    private mutating func checkRetransmissions(_ resetter: inout ConnectionResetter, mayReset: Bool) {
        let now = Instant.now()
        var stillWaiting: [PendingRetransmission] = []
        for pending in awaitingData {
            let raw = pending.connection.socket.descriptor
            // Otherwise the request could arrive between the check and the decision to leave it to its owner.
            if now >= pending.deadline { try? Socket.dropIncomingPackets(raw) }
            var bytes = [UInt8](repeating: 0, count: pending.unacknowledged)
            let count = recv(raw, &bytes, bytes.count, Int32(MSG_PEEK) | Int32(MSG_DONTWAIT))
            if count == pending.unacknowledged, RetransmittedRequestCheck.isSafeToProcess(bytes) {
                try? TCPRepairSocket.acceptIncomingPackets(raw)
                ready.append(pending.connection)
                outcome.restored += 1
            } else if defersResets, count < 0, now >= pending.deadline, Self.abandonIfUntouched(raw) {
                restored.remove(pending.record.flow)
                outcome.ended += 1
            } else if mayReset, count == pending.unacknowledged || now >= pending.deadline {
                Socket.resetOnClose(raw)
                close(raw)
                resetter.add([pending.record])
                outcome.ended += 1
            } else {
                stillWaiting.append(pending)
            }
        }
        awaitingData = stillWaiting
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
        if awaitingData.isEmpty, !defersResets,
            let deadline = [rebuild.nextDeadline, tunnels.nextDeadline].compactMap(\.self).min()
        {
            end = min(deadline, other ?? deadline)
        }
        Poll.wait(forInput: sockets.values.map(\.raw), until: end)
    }
}
