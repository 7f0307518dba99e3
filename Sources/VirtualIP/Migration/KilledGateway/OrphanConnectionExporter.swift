import Glibc
import Posix
import Raft
import Synchronization

/// Runs in the guard after its gateway was killed. It captures the orphaned connections with TCP_REPAIR and hands them
/// to the next holder of the addresses, which may be a restarted gateway on this machine. It has a dedicated thread.
///
/// The connections go to exactly one node, because two machines must never continue the same connection.
final class OrphanConnectionExporter: Sendable {
    /// How long a killed gateway's guard process waits for another gateway to fetch the client connections. Another
    /// node asks within milliseconds, but restarting a gateway takes longer. After this time the connections are lost,
    /// and clients get an RST when they next send.
    static let timeout = Nanoseconds.seconds(10)

    private let socket: ReleaseNoticeSocket
    /// The socket on which a restarted gateway on this machine can fetch the killed one's connections, or nil if
    /// another guard process is already listening.
    private let localServer: LocalOrphanSocketServer?
    private let node: NodeID
    private let term: Term
    private let wasBorrowed: Bool
    private let key: ReleaseNoticeSigningKey
    private let onTaken: @Sendable () -> Void
    private let thread = Lock<Thread?>(nil)

    /// Starts offering a killed gateway's client connections to the next gateway that holds `addresses`. Call it only
    /// after the addresses are removed from the interface.
    ///
    /// - Parameters:
    ///   - open: The TCP connections that the kernel listed while `addresses` were still assigned.
    ///   - term: The Raft term in which the addresses were held.
    ///   - wasBorrowed: Whether the addresses were on loan, so that the leader of the same term takes them over.
    ///   - onTaken: Called when another node has restored the connections.
    init(
        _ store: GuardDescriptorStore, of addresses: Set<IPAddress>, open: [ConnectionRebuildRecord.Flow],
        on interface: String,
        by noticePeers: ReleaseNoticeRecipients, term: Term, wasBorrowed: Bool, through socket: ReleaseNoticeSocket,
        onTaken: @escaping @Sendable () -> Void
    ) throws(SystemError) {
        self.onTaken = onTaken
        self.socket = socket
        self.term = term
        self.wasBorrowed = wasBorrowed
        (node, key) = (noticePeers.node, noticePeers.key)
        do throws(SystemError) { localServer = try LocalOrphanSocketServer(of: interface) } catch {
            Log.warning("guard: cannot offer the open connections to a restarted gateway: \(error)")
            localServer = nil
        }
        let started = try Thread(name: "orphans", stackBytes: 256 << 10) { [self] in
            let tunnels = store.takeTunnels(addresses)
            let (idle, all) = store.takeIdleAndResetOthers(addresses)
            let captured = SocketsInRepairMode(idle, tunnels.intact)
            // A dump can skip sockets while others are being closed, so the connections are listed a second time.
            let flows = Set(open + all + tunnels.all + SocketDiagnostics.knownFlows(to: addresses))
            let list = OrphanConnectionList(captured.images, captured.tunnels.map(\.image), open: flows)
            Log.info(
                "guard: keeping \(list.images.count + list.tunnels.count) open connections for the next holder of their addresses, "
                    + "\(list.ended.count) cannot be kept")
            serve(captured, list)
            withExtendedLifetime(captured) {}
        }
        thread.withLock { $0 = started }
    }

    /// Blocks until another gateway has taken over the killed gateway's client connections or `timeout` has elapsed.
    func wait() { thread.withLock { $0.take() }?.join() }

    private func serve(_ captured: SocketsInRepairMode, _ list: OrphanConnectionList) {
        let encodedList = list.encoded()
        let deadline = Instant.now() + Self.timeout
        var nextHolder: NodeID?
        while true {
            let timeLeft = deadline - Instant.now()
            guard timeLeft > .zero else { break }
            socket.wait(within: timeLeft, or: localServer?.descriptors ?? [])
            if nextHolder == nil, let localServer, localServer.pollForRequest() {
                return passToRestartedGateway(captured, list.ended, through: localServer)
            }
            // Only the newest request is answered. Repeated ones would otherwise pile up while a long list is sent.
            var request: (offset: Int, chunks: UInt32, sender: SocketAddress)?
            while let (datagram, sender) = socket.receive() {
                guard let message = OrphanConnectionMessage(datagram, key: { $0 == node ? key : nil }),
                    message.term == term
                else {
                    continue
                }
                switch message.content {
                case .request(let holder, let holderTerm, let offset, let count):
                    guard holderTerm >= (wasBorrowed ? term : term.next), nextHolder == nil || nextHolder == holder
                    else { continue }
                    nextHolder = holder
                    request = (Int(offset), min(count, OrphanConnectionMessage.chunksPerRequest), sender)
                case .acknowledgement(let holder):
                    guard holder == nextHolder else { continue }
                    onTaken()
                    return Log.info("guard: node \(holder) took over the open connections")
                case .chunk: continue
                }
            }
            if let request { send(encodedList, from: request.offset, chunks: request.chunks, to: request.sender) }
        }
        if !list.isEmpty { Log.warning("guard: no node took over the open connections in time") }
    }

    private func passToRestartedGateway(
        _ captured: SocketsInRepairMode, _ ended: [ConnectionRebuildRecord.Flow],
        through localServer: LocalOrphanSocketServer
    ) {
        let descriptors = captured.resume()
        let tunnels = captured.tunnels.compactMap { $0.resume() }
        let isTaken =
            localServer.sendDescriptors(descriptors) && localServer.sendTunnels(tunnels)
            && localServer.sendEnded(flows: ended)
        (descriptors + tunnels.flatMap(\.descriptors)).forEach { close($0) }
        if isTaken {
            Log.info("guard: the restarted gateway took over the open connections")
        } else {
            Log.warning("guard: the restarted gateway did not take over the open connections")
        }
    }

    private func send(_ bytes: [UInt8], from start: Int, chunks: UInt32, to receiver: SocketAddress) {
        var offset = start
        for _ in 0..<chunks where offset < bytes.count {
            let end = min(offset + OrphanConnectionMessage.chunkBytes, bytes.count)
            let chunk = OrphanConnectionMessage.Content.chunk(
                offset: UInt32(offset), total: UInt32(bytes.count), Array(bytes[offset..<end]))
            socket.send(OrphanConnectionMessage(node: node, term: term, chunk).encoded(key: key), to: receiver)
            offset = end
        }
    }
}

/// Sockets in TCP_REPAIR mode. They close without a FIN or RST when this object is released.
private final class SocketsInRepairMode {
    private var sockets: [TCPRepairSocket] = []

    let tunnels: [RepairedTunnel]

    init(_ descriptors: [Int32], _ tunnels: [RepairedTunnel]) {
        self.tunnels = RepairedTunnel.limit(tunnels, toBytes: OrphanConnectionReassembler.maxBytes / 8)
        var bytes = 0
        for descriptor in descriptors {
            let owned = FileDescriptor(owning: descriptor)
            guard bytes < OrphanConnectionReassembler.maxBytes / 2, let socket = try? TCPRepairSocket(capturing: owned)
            else {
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
