import Posix

/// Sends the probes that `ConnectionResetSchedule` schedules, so that the clients of lost connections are reset.
struct ConnectionResetter: ~Copyable {
    private(set) var core = ConnectionResetSchedule()
    private var sockets: [IPAddress: RawTCPSocket] = [:]

    var nextDeadline: Instant? { core.nextDeadline }

    /// Starts resetting the connections. The reset filter must be off, so that the kernel can send the RSTs.
    mutating func add(_ records: [ConnectionRecord]) {
        for address in Set(records.map(\.local.ip)) where sockets[address] == nil {
            do throws(SystemError) { sockets[address] = try RawTCPSocket(at: address, hears: false) } catch {
                Log.warning("vip: cannot reset the lost client connections to \(address): \(error)")
            }
        }
        core.add(records.filter { sockets[$0.local.ip] != nil }, at: .now())
        turn()
    }

    /// Stops resetting connections to any address outside `addresses`, the set that this node holds.
    mutating func keep(to addresses: Set<IPAddress>) { core.keep(to: addresses) }

    mutating func turn() {
        let due = core.turn(at: .now())
        if !due.isEmpty { Self.clear(due) }
        for record in due { sockets[record.local.ip]?.ask(record) }
        if core.nextDeadline == nil { sockets = [:] }
    }

    /// Destroys leftover sockets of these connections, because the kernel sends an RST only if it has no socket for the
    /// 4-tuple.
    private static func clear(_ records: [ConnectionRecord]) {
        do throws(SystemError) {
            let census = try SocketDiagnostics()
            for record in records { try census.clear(record.flow, .hasEnded) }
        } catch { Log.warning("vip: clients may not learn that their connections closed: \(error)") }
    }
}

extension RawTCPSocket {
    /// Sends a segment that makes the client respond with its current sequence numbers.
    func ask(_ record: ConnectionRecord) {
        send(TCPSegment(asking: record).encoded(from: record.local.ip, to: record.peer.ip), to: record.peer.ip)
    }
}
