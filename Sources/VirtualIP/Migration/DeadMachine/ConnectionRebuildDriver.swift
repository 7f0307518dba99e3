import CLinux
import Glibc
import Posix

/// Performs the I/O of one `ConnectionRebuild`, from the claim of the addresses until every connection is resumed or
/// reset.
struct ConnectionRebuildDriver: ~Copyable {
    /// How long to wait for a client to retransmit its unacknowledged bytes. A later retransmission would be too late
    /// to be useful.
    private static let hearingLimit = Nanoseconds.milliseconds(300)
    private static let pauseMilliseconds: Int32 = 2
    /// The maximum size of an IPv4 header plus a TCP header.
    private static let headerBytes = 120

    private struct PendingRetransmission {
        var connection: MigratedConnection
        var record: ConnectionRecord
        var unheard: Int
        var deadline: Instant
    }

    private(set) var outcome = ConnectionRebuild.Outcome()
    private let host: any MigrationHost
    private var core: ConnectionRebuild
    private var sockets: [IPAddress: RawTCPSocket] = [:]
    private var hearing: [PendingRetransmission] = []
    private var ready: [MigratedConnection] = []
    private var buffer = [UInt8](repeating: 0, count: headerBytes)

    init(_ records: [ConnectionRecord], _ host: any MigrationHost) {
        self.host = host
        for address in Set(records.map(\.local.ip)) {
            do throws(SystemError) { sockets[address] = try RawTCPSocket(at: address) } catch {
                Log.warning("vip: cannot restore connections to \(address): \(error)")
            }
        }
        let sockets = sockets
        core = ConnectionRebuild(records.filter { sockets[$0.local.ip] != nil }, at: .now())
    }

    /// Runs the rebuild to completion. `allowResets` must turn off the reset filter. Connections that cannot continue
    /// are added to `resetter`.
    mutating func finish(_ endings: inout ConnectionResetter, unmute: () -> Void) {
        while !core.isOver || !hearing.isEmpty {
            for action in core.turn(at: .now()) {
                switch action {
                case .ask(let record): sockets[record.local.ip]?.ask(record)
                case .restore: preconditionFailure("only an answer restores a connection")
                case .unmute(let ending):
                    unmute()
                    endings.add(ending)
                }
            }
            takeSegments(&endings)
            hear(&endings)
            host.takeIn(ready)
            ready = []
            endings.turn()
            wait(atMostUntil: endings.nextDeadline)
        }
        outcome.ended += core.tally.ended
        outcome.gone += core.tally.gone
    }

    private mutating func takeSegments(_ endings: inout ConnectionResetter) {
        for (address, socket) in sockets {
            while let (bytes, total, peer) = socket.receive(&buffer) {
                guard let segment = TCPSegment(parsing: buffer[bytes], total: total),
                    case .restore(let image, let unheard) = core.take(segment, at: address, from: peer)
                else { continue }
                restore(image, unheard, &endings)
            }
        }
    }

    private mutating func restore(_ image: TCPConnectionImage, _ unheard: Int, _ endings: inout ConnectionResetter) {
        do throws(SystemError) {
            let connection = try MigratedConnection(resuming: TCPRepairSocket.restored(image))
            if unheard == 0 {
                ready.append(connection)
                outcome.restored += 1
            } else {
                hearing.append(
                    PendingRetransmission(
                        connection: connection, record: ConnectionRecord(image, place: 0), unheard: unheard,
                        deadline: .now() + Self.hearingLimit))
            }
        } catch {
            // If the client has opened a new connection from the same port, the reset probes do not disturb it.
            Log.debug("vip: cannot take over the connection from \(image.peer): \(error)")
            endings.add([ConnectionRecord(image, place: 0)])
            outcome.ended += 1
        }
    }

    /// Resumes the connections whose retransmitted bytes are safe to process. The others are closed only after the
    /// reset filter is off, and are also probed, because a single RST can be lost.
    private mutating func hear(_ endings: inout ConnectionResetter) {
        let now = Instant.now()
        var rest: [PendingRetransmission] = []
        for one in hearing {
            let raw = one.connection.socket.descriptor
            var bytes = [UInt8](repeating: 0, count: one.unheard)
            let count = recv(raw, &bytes, bytes.count, Int32(MSG_PEEK) | Int32(MSG_DONTWAIT))
            if count == one.unheard, RetransmittedRequest.mayBeTaken(bytes) {
                ready.append(one.connection)
                outcome.restored += 1
            } else if core.isOver, count == one.unheard || now >= one.deadline {
                Socket.resetWhenClosed(raw)
                close(raw)
                endings.add([one.record])
                outcome.ended += 1
            } else {
                rest.append(one)
            }
        }
        hearing = rest
    }

    /// Blocks until a segment arrives or a deadline is due. While retransmissions are awaited, it waits only for a
    /// short polling interval.
    private func wait(atMostUntil other: Instant?) {
        var pause = Self.pauseMilliseconds
        if hearing.isEmpty, let deadline = core.nextDeadline {
            pause = Int32((min(deadline, other ?? deadline) - .now()).milliseconds.rounded(.up))
        }
        var polls = sockets.values.map { pollfd(fd: $0.raw, events: Int16(POLLIN), revents: 0) }
        _ = poll(&polls, nfds_t(polls.count), pause)
    }
}
