import Glibc
import Posix
import Raft
import Synchronization

/// Exports open client connections to the next holder of their addresses. The thread that moves the addresses uses it
/// while all inbound traffic to them is blocked.
package final class ConnectionExporter: Sendable {
    /// How long to wait for the next holder to restore the connections, in addition to `timeoutPerConnection` for each.
    private static let answerLimit = Nanoseconds.milliseconds(300)
    private static let timeOfOne = Nanoseconds.microseconds(500)
    private static let pauseMilliseconds: Int32 = 1

    private struct PendingOffer {
        var move: UInt64
        var nextHolder: NodeID
        /// The number of connections that the next holder restored, or nil until it has acknowledged the offer.
        var taken: Int?
    }

    private let host: any MigrationHost
    private let tally: MigrationStats
    private let rebuilder: ConnectionRebuilder?
    private let awaited = Mutex<PendingOffer?>(nil)

    init(_ host: any MigrationHost, tally: MigrationStats, rebuilder: ConnectionRebuilder?) {
        self.host = host
        self.tally = tally
        self.rebuilder = rebuilder
    }

    /// Returns the connections that were already closed but whose clients may still be waiting, because the RST may
    /// have been lost.
    package func endings(to addresses: Set<IPAddress>) -> [ConnectionRecord.Flow] {
        rebuilder?.endings(to: addresses) ?? []
    }

    /// Captures the connections with TCP_REPAIR. A connection is dropped silently if it cannot be moved, because the
    /// client has just closed it or has not read what it was sent.
    package func export(_ departing: DepartingConnections) -> ExportedConnections {
        var exported = ExportedConnections(departing.addresses)
        for socket in departing.take() {
            do throws(SystemError) {
                let captured = try TCPRepairSocket(capturing: FileDescriptor(owning: socket.descriptor))
                exported.add(captured, unread: socket.unread)
            } catch {
                tally.lost(1)
                Log.debug("vip: \(error)")
            }
        }
        return exported
    }

    /// Sends the connections to `nextHolder` and blocks until it acknowledges them. Returns false on a timeout.
    ///
    /// - Parameter flowsToReset: The connections that do not move, and whose clients `nextHolder` must reset.
    package func offer(_ exported: ExportedConnections, left: [ConnectionRecord.Flow], to nextHolder: NodeID) -> Bool {
        awaited.withLock { $0 = PendingOffer(move: exported.move, nextHolder: nextHolder) }
        defer { awaited.withLock { $0 = nil } }
        for offer in MigrationOffer.all(move: exported.move, of: exported.addresses, exported.images, left: left) {
            host.send(.offer(offer), to: [nextHolder])
        }
        let deadline = Instant.now() + Self.answerLimit + Self.timeOfOne * UInt64(exported.images.count)
        while Instant.now() < deadline {
            if let taken = awaited.withLock({ $0?.taken }) {
                if taken < exported.images.count {
                    Log.warning(
                        "vip: node \(nextHolder) took over \(taken) of \(exported.images.count) open connections")
                }
                return true
            }
            _ = poll(nil, 0, Self.pauseMilliseconds)
        }
        Log.warning("vip: node \(nextHolder) did not take over the open connections in time")
        return false
    }

    /// Keeps records of the exported connections, so that they can be rebuilt if `nextHolder` dies before it shares
    /// them.
    package func remember(_ exported: ExportedConnections, at nextHolder: NodeID) {
        rebuilder?.carried(exported.images, to: nextHolder)
    }

    /// Cancels the offer, whether or not it was acknowledged, because the connections stay on this node.
    package func withdraw(_ exported: ExportedConnections, from nextHolder: NodeID) {
        rebuilder?.stayed(at: Set(exported.addresses))
        host.send(.withdrawn(move: exported.move), to: [nextHolder])
    }

    /// Completes the move by closing the local sockets without a FIN or RST, because the other node now has the
    /// connections.
    package func forget(_ exported: ExportedConnections) {
        exported.abandon()
        tally.movedAway(exported.images.count)
    }

    /// Handles the next holder's acknowledgement of an offer. Called on the consensus thread.
    func answered(move: UInt64, by node: NodeID, taken: Int) {
        awaited.withLock { awaited in
            guard awaited?.move == move, awaited?.nextHolder == node else { return }
            awaited?.taken = taken
        }
    }
}
