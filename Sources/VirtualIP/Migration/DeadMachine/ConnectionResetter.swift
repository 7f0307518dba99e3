import Posix

/// Sends the probes that `ConnectionResetSchedule` schedules, so that the clients of lost connections are reset.
struct ConnectionResetter: ~Copyable {
    private(set) var schedule = ConnectionResetSchedule()
    private var sockets: [IPAddress: RawTCPSocket] = [:]

    var nextDeadline: Instant? { schedule.nextDeadline }

    /// Starts probing the clients of these lost connections, so that the kernel answers their ACKs with RSTs.
    /// `OutgoingTCPResetFilter` must be off, or it drops those RSTs.
    mutating func add(_ records: [ConnectionRebuildRecord]) {
        for address in Set(records.map(\.local.ip)) where sockets[address] == nil {
            do throws(SystemError) { sockets[address] = try RawTCPSocket(at: address, receives: false) } catch {
                Log.warning("vip: cannot reset the lost client connections to \(address): \(error)")
            }
        }
        // Without a socket, the address has probably just left, and its next holder needs these records.
        schedule.add(records, at: .now())
        turn()
    }

    /// Stops resetting connections to any address outside `addresses`, the set that this node holds.
    mutating func retain(for addresses: Set<IPAddress>) { schedule.retain(for: addresses) }

    mutating func turn() {
        let due = schedule.turn(at: .now())
        if !due.isEmpty { Self.destroyStaleSockets(due) }
        for record in due { sockets[record.local.ip]?.sendProbe(record) }
        if schedule.nextDeadline == nil { sockets = [:] }
    }

    /// Destroys leftover sockets of these connections, because the kernel sends an RST only if it has no socket for the
    /// 4-tuple.
    private static func destroyStaleSockets(_ records: [ConnectionRebuildRecord]) {
        do throws(SystemError) {
            let diagnostics = try SocketDiagnostics()
            for record in records { try diagnostics.destroyStaleSocket(record.flow, .hasEnded) }
        } catch { Log.warning("vip: clients may not learn that their connections closed: \(error)") }
    }
}

extension RawTCPSocket {
    /// Sends a segment that makes the client respond with its current sequence numbers.
    func sendProbe(_ record: ConnectionRebuildRecord) {
        send(TCPSegmentHeader(probing: record).encoded(from: record.local.ip, to: record.peer.ip), to: record.peer.ip)
    }
}
