import Glibc
import Posix
import Raft
import Synchronization

/// Takes the open connections of clients to the node that is to hold their addresses next. Used by the thread that moves
/// the addresses, while nothing arrives for these any more.
package final class ConnectionExporter: Sendable {
    /// Until the other node has made all connections anew, beside what each of them takes.
    private static let answerLimit = Nanoseconds.milliseconds(300)
    private static let timeOfOne = Nanoseconds.microseconds(500)
    private static let pauseMilliseconds: Int32 = 1

    private struct Awaited {
        var move: UInt64
        var nextHolder: NodeID
        /// Nil until the answer has come.
        var taken: Int?
    }

    private let host: any MigrationHost
    private let tally: MoveTally
    private let rebuilder: ConnectionRebuilder?
    private let awaited = Mutex<Awaited?>(nil)

    init(_ host: any MigrationHost, tally: MoveTally, rebuilder: ConnectionRebuilder?) {
        self.host = host
        self.tally = tally
        self.rebuilder = rebuilder
    }

    /// Those that ended before, for which clients may wait all the same: what they were told may have been lost.
    package func endings(to addresses: Set<IPAddress>) -> [ConnectionRecord.Flow] {
        rebuilder?.endings(to: addresses) ?? []
    }

    /// Takes the connections out of this kernel. What can not be moved, because the client has just ended it or did not
    /// take what it was sent, ends silently.
    package func export(_ departing: DepartingConnections) -> ExportedConnections {
        var exported = ExportedConnections(departing.addresses)
        for socket in departing.take() {
            do throws(SystemError) {
                let captured = try RepairedSocket(capturing: FileDescriptor(owning: socket.descriptor))
                exported.add(captured, unread: socket.unread)
            } catch {
                tally.lost(1)
                Log.debug("vip: \(error)")
            }
        }
        return exported
    }

    /// Returns when `nextHolder` has them, false when it does not say so in time.
    /// - Parameter left: Connections that do not go along, and of whose end `nextHolder` is to tell.
    package func offer(_ exported: ExportedConnections, left: [ConnectionRecord.Flow], to nextHolder: NodeID) -> Bool {
        awaited.withLock { $0 = Awaited(move: exported.move, nextHolder: nextHolder) }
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

    /// Should the machine of `nextHolder` die before that shares them.
    package func remember(_ exported: ExportedConnections, at nextHolder: NodeID) {
        rebuilder?.carried(exported.images, to: nextHolder)
    }

    /// The connections go on here, whatever became of the offer.
    package func withdraw(_ exported: ExportedConnections, from nextHolder: NodeID) {
        rebuilder?.stayed(at: Set(exported.addresses))
        host.send(.withdrawn(move: exported.move), to: [nextHolder])
    }

    /// The other node has them; they end here, without a word to the clients.
    package func forget(_ exported: ExportedConnections) {
        exported.abandon()
        tally.movedAway(exported.images.count)
    }

    /// On the consensus thread: the answer to an offer.
    func answered(move: UInt64, by node: NodeID, taken: Int) {
        awaited.withLock { awaited in
            guard awaited?.move == move, awaited?.nextHolder == node else { return }
            awaited?.taken = taken
        }
    }
}
