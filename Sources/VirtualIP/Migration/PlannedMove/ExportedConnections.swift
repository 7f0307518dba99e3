import Posix

/// Connections that were captured with TCP_REPAIR for a move to another node.
package struct ExportedConnections {
    /// The `MoveAttempt.id`.
    let move: UInt64
    let addresses: [IPAddress]
    /// Whether the connections go to a node that already holds their address.
    var isBatch = false
    private var captured: [(socket: TCPRepairSocket, unread: [UInt8])] = []
    package private(set) var images: [TCPConnectionImage] = []

    /// The TLS sessions of `images`.
    private var idleSessions: TunnelOfferChunk.Sessions = [:]

    var tunnels: [RepairedTunnel] = []
    /// The connections that do not move, and whose peers the next holder must reset.
    package var flowsToReset: [ConnectionRebuildRecord.Flow] = []
    var unsentChunks: ArraySlice<TunnelOfferChunk> = []
    /// Nil until the first chunk is sent.
    var window: TunnelTransferWindow?
    /// The encoded size of `idleSessions`.
    var idleSessionBytes = 0
    package internal(set) var hasKeys = false
    /// The public key of the recipient's `SessionKeyring`.
    var recipientKey: [UInt8]?
    var isOffered = false

    /// The number of client connections, including those of tunnels.
    package var count: Int { images.count + tunnels.count }
    package var flows: [ConnectionRebuildRecord.Flow] { images.map(\.flow) + tunnels.flatMap(\.image.flows) }

    /// The TLS sessions of all client connections.
    var sessions: TunnelOfferChunk.Sessions {
        tunnels.reduce(into: idleSessions) { $0[$1.image.client.flow] = $1.tls }
    }

    /// The records from which another node rebuilds the connections. With TLS they suffice only for a reset, because
    /// the next holder may have sent records that nobody but an eavesdropper has seen.
    package var rebuildRecords: [ConnectionRebuildRecord] {
        ConnectionRebuildRecord.all(
            of: images.filter { idleSessions[$0.flow] == nil }, tunnels.filter { $0.tls == nil }.map(\.image),
            toReset: idleSessions.keys + tunnels.filter { $0.tls != nil }.flatMap(\.image.flows))
    }

    package init(_ addresses: Set<IPAddress>, move: UInt64) {
        self.addresses = Array(addresses)
        self.move = move
    }

    package mutating func add(_ socket: TCPRepairSocket, unread: [UInt8], tls: MigratedTLSSession? = nil) {
        idleSessions[socket.image.flow] = tls
        idleSessionBytes += tls?.encodedSize ?? 0
        captured.append((socket, unread))
        var image = socket.image
        image.prependUnread(unread)
        images.append(image)
    }

    func wrap(_ message: ConnectionMigrationMessage) -> ConnectionMigrationMessage {
        isBatch ? .batch(message) : message
    }

    /// Encodes the TLS sessions and the smallest tunnels that fit into `maxBytes` with them. The other tunnels are left
    /// to the next holder to reset.
    mutating func encodeChunks(maxBytes: Int) {
        let flows = tunnels.flatMap(\.image.flows)
        tunnels = RepairedTunnel.limit(tunnels, toBytes: maxBytes - idleSessionBytes)
        flowsToReset += Set(flows).subtracting(tunnels.lazy.flatMap(\.image.flows))
        unsentChunks =
            TunnelOfferChunk.split(move: move, tunnels.map(\.image), sessions: sessions, sealedFor: recipientKey)[...]
    }

    /// Disconnects the exported sockets without a FIN or RST. Closing them would not be enough, because the guard
    /// process may briefly still hold duplicates.
    func abandon() {
        for (socket, _) in captured { socket.abandon() }
        for tunnel in tunnels { tunnel.abandon() }
    }

    /// Resumes the tunnels on this node after a cancelled move. Without TLS, even the other node's copy could not deliver
    /// a byte twice, because it would send the same bytes with the same sequence numbers.
    ///
    /// - Parameter isOnlyCopy: Whether the other node has confirmed that it will not continue any connection.
    package func resumeTunnelsLocally(isOnlyCopy: Bool) -> [MigratedTunnel] {
        tunnels.compactMap { repaired in
            let tunnel = repaired.resume()
            if isOnlyCopy || repaired.tls == nil { return tunnel }
            tunnel?.reset()
            return nil
        }
    }

    /// Resumes the connections on this node after a cancelled move. Unless this is the only copy, those with TLS or
    /// unprocessed bytes are reset: the other node would use their nonces or process the bytes again, if this node died
    /// before the withdrawal arrived.
    package func resumeLocally(isOnlyCopy: Bool = false) -> [MigratedConnection] {
        captured.compactMap { socket, unread in
            guard let descriptor = try? socket.resume() else { return nil }
            let tls = idleSessions[socket.image.flow]
            guard isOnlyCopy || tls == nil && unread.isEmpty && socket.image.unread.isEmpty else {
                Socket.resetOnClose(descriptor.raw)
                return nil
            }
            var resumed = DetachedSocket(descriptor: descriptor.take(), unread: unread)
            resumed.tls = tls
            return MigratedConnection(resumed, local: socket.image.local, peer: socket.image.peer)
        }
    }
}
