import Gateway
import Glibc
import Posix
import Raft
import Synchronization
import VirtualIP

/// Takes the open connections of clients to the node that is to hold their addresses next. Used by the thread that moves
/// the addresses, while nothing arrives for these any more.
final class ConnectionExporter: Sendable {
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

    private let raft: RaftNode<ClusterHost>
    private let tally: MoveTally
    private let rebuilder: ConnectionRebuilder?
    private let awaited = Mutex<Awaited?>(nil)

    init(raft: RaftNode<ClusterHost>, tally: MoveTally, rebuilder: ConnectionRebuilder?) {
        self.raft = raft
        self.tally = tally
        self.rebuilder = rebuilder
    }

    /// Those that ended before, for which clients may wait all the same: what they were told may have been lost.
    func endings(to addresses: Set<IPAddress>) -> [ConnectionRecord.Flow] { rebuilder?.endings(to: addresses) ?? [] }

    /// Takes the connections out of this kernel. What can not be moved, because the client has just ended it or did not
    /// take what it was sent, ends silently.
    func export(_ departing: DepartingConnections) -> ExportedConnections {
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
    func offer(_ exported: ExportedConnections, left: [ConnectionRecord.Flow], to nextHolder: NodeID) -> Bool {
        awaited.withLock { $0 = Awaited(move: exported.move, nextHolder: nextHolder) }
        defer { awaited.withLock { $0 = nil } }
        for offer in MigrationOffer.all(move: exported.move, of: exported.addresses, exported.images, left: left) {
            raft.send(note: MigrationNote.offer(offer).encoded(), to: nextHolder)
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
    func remember(_ exported: ExportedConnections, at nextHolder: NodeID) {
        raft.perform { [images = exported.images] in $0.carried(images, to: nextHolder) }
    }

    /// The connections go on here, whatever became of the offer.
    func withdraw(_ exported: ExportedConnections, from nextHolder: NodeID) {
        raft.perform { [addresses = exported.addresses] in $0.keep(connectionsTo: Set(addresses)) }
        raft.send(note: MigrationNote.withdrawn(move: exported.move).encoded(), to: nextHolder)
    }

    /// The other node has them; they end here, without a word to the clients.
    func forget(_ exported: ExportedConnections) {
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

/// Connections that are out of this kernel's hands.
package struct ExportedConnections {
    /// By which both nodes know them.
    let move = UInt64.random(in: 1 ... .max)
    let addresses: [IPAddress]
    private var captured: [(socket: RepairedSocket, unread: [UInt8])] = []
    package private(set) var images: [TCPConnectionImage] = []

    package init(_ addresses: Set<IPAddress>) { self.addresses = Array(addresses) }

    package mutating func add(_ socket: RepairedSocket, unread: [UInt8]) {
        captured.append((socket, unread))
        var image = socket.image
        image.putBack(unread)
        images.append(image)
    }

    /// Not only closed: the guard may have a descriptor of them for another moment.
    func abandon() {
        for (socket, _) in captured { socket.abandon() }
    }

    /// The connections go on here. Those with bytes that were not used yet are reset: the other node has these bytes, too, and
    /// would use them again if this one died before it heard that it must not.
    package func takeBack() -> [ArrivingConnection] {
        captured.compactMap { socket, unread in
            guard let descriptor = try? socket.resume() else { return nil }
            if !unread.isEmpty || !socket.image.unread.isEmpty {
                Socket.resetWhenClosed(descriptor.raw)
                return nil
            }
            return ArrivingConnection(
                DetachedSocket(descriptor: descriptor.take(), unread: unread), local: socket.image.local,
                peer: socket.image.peer)
        }
    }
}
