import Glibc
import Posix
import Raft
import Synchronization

/// Runs in the guard after its gateway was killed. It captures the orphaned connections with TCP_REPAIR and hands them
/// to the next holder of the addresses, which may be a restarted gateway on this machine. It has a dedicated thread.
///
/// The connections go to exactly one node, because two machines must never continue the same connection.
final class OrphanExporter: Sendable {
    /// How long the guard waits for the next holder. Another node asks within milliseconds, but restarting a gateway
    /// takes longer. After this time the connections are lost, and clients get an RST when they next send.
    static let patience = Nanoseconds.seconds(10)

    private let socket: GuardNoticeSocket
    /// The listener for a restarted gateway, or nil if another guard is already listening.
    private let door: LocalOrphanServer?
    private let node: NodeID
    private let term: Term
    private let key: NoticeSigningKey
    private let taken: @Sendable () -> Void
    private let thread = Mutex<Thread?>(nil)

    /// Starts the export. Call it only after the addresses are removed from the interface.
    ///
    /// - Parameters:
    ///   - open: A scan that was started while `addresses` were still assigned.
    ///   - term: The term in which the addresses were held.
    ///   - onTaken: Called when another node has restored the connections.
    init(
        _ keeper: GuardDescriptorStore, of addresses: Set<IPAddress>, open: OpenFlowScan, on interface: String,
        by witnesses: NoticePeers, term: Term, through socket: GuardNoticeSocket, taken: @escaping @Sendable () -> Void
    ) throws(SystemError) {
        self.taken = taken
        self.socket = socket
        self.term = term
        (node, key) = (witnesses.node, witnesses.key)
        do throws(SystemError) { door = try LocalOrphanServer(of: interface) } catch {
            Log.warning("guard: cannot offer the open connections to a restarted gateway: \(error)")
            door = nil
        }
        let started = try Thread(name: "orphans", stackBytes: 256 << 10) { [self] in
            let (atRest, all) = keeper.sortOut(addresses)
            let left = CapturedSockets(atRest)
            let list = OrphanList(left.images, open: open.all().union(all))
            Log.info(
                "guard: keeping \(list.images.count) open connections for the next holder of their addresses, "
                    + "\(list.ended.count) cannot be kept")
            serve(left, list)
            withExtendedLifetime(left) {}
        }
        thread.withLock { $0 = started }
    }

    /// Blocks until the connections have been taken over or the timeout has elapsed.
    func wait() { thread.withLock { $0.take() }?.join() }

    private func serve(_ left: CapturedSockets, _ list: OrphanList) {
        let description = list.encoded()
        let deadline = Instant.now() + Self.patience
        var nextHolder: NodeID?
        while true {
            let timeLeft = deadline - Instant.now()
            guard timeLeft > .zero else { break }
            socket.wait(within: timeLeft, or: door?.descriptors ?? [])
            if nextHolder == nil, let door, door.isAsked() { return giveBack(left, list.ended, through: door) }
            while let (datagram, sender) = socket.receive() {
                guard let note = OrphanMessage(datagram, key: { $0 == node ? key : nil }), note.term == term else {
                    continue
                }
                switch note.content {
                case .ask(let holder, let itsTerm, let offset, let count):
                    guard itsTerm > term, nextHolder == nil || nextHolder == holder else { continue }
                    nextHolder = holder
                    send(description, from: Int(offset), parts: min(count, OrphanMessage.window), to: sender)
                case .taken(let holder):
                    guard holder == nextHolder else { continue }
                    taken()
                    return Log.info("guard: node \(holder) took over the open connections")
                case .part: continue
                }
            }
        }
        if !list.isEmpty { Log.warning("guard: no node took over the open connections in time") }
    }

    private func giveBack(_ left: CapturedSockets, _ ended: [ConnectionRecord.Flow], through door: LocalOrphanServer) {
        let descriptors = left.resume()
        let isTaken = door.pass(descriptors) && door.tell(of: ended)
        descriptors.forEach { close($0) }
        if isTaken {
            Log.info("guard: the restarted gateway took over the open connections")
        } else {
            Log.warning("guard: the restarted gateway did not take over the open connections")
        }
    }

    private func send(_ bytes: [UInt8], from start: Int, parts: UInt32, to receiver: SocketAddress) {
        var offset = start
        for _ in 0..<parts where offset < bytes.count {
            let end = min(offset + OrphanMessage.partBytes, bytes.count)
            let part = OrphanMessage.Content.part(
                offset: UInt32(offset), total: UInt32(bytes.count), Array(bytes[offset..<end]))
            socket.send(OrphanMessage(node: node, term: term, part).encoded(key: key), to: receiver)
            offset = end
        }
    }
}

/// Sockets in TCP_REPAIR mode. They close without a FIN or RST when this object is released.
private final class CapturedSockets {
    private var sockets: [TCPRepairSocket] = []

    init(_ descriptors: [Int32]) {
        var bytes = 0
        for descriptor in descriptors {
            let owned = FileDescriptor(owning: descriptor)
            guard bytes < OrphanListReassembler.byteLimit / 2, let socket = try? TCPRepairSocket(capturing: owned) else {
                continue
            }
            bytes += socket.image.unread.count + socket.image.unacknowledged.count
            sockets.append(socket)
        }
    }

    var images: [TCPConnectionImage] { sockets.map(\.image) }

    /// Takes the sockets out of TCP_REPAIR mode and returns their descriptors, which the caller now owns.
    func resume() -> [Int32] {
        defer { sockets = [] }
        return sockets.compactMap { (try? $0.resume())?.take() }
    }
}
