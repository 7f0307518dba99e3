import CLinux
import Glibc
import Posix
import Synchronization

/// The guard's side of the `DescriptorStore`. It holds duplicates of the gateway's client sockets so that the
/// connections outlive the gateway process. A dedicated thread receives them and closes those that the gateway has
/// closed.
package final class GuardDescriptorStore: Sendable {
    /// How often the guard process closes its duplicates of client sockets that the gateway has closed. Such a socket
    /// lingers until then, but its FIN is sent at once.
    private static let sweepInterval = Nanoseconds.milliseconds(100)

    private struct StoredSocket {
        var descriptor: Int32
        var generation: UInt64
    }

    private let table: DescriptorStoreTable
    private let channel: VirtualIPGuardChannel
    private let stored = Lock<[UInt32: StoredSocket]>([:])
    private let isStopping = Atomic(false)
    private let thread = Lock<Thread?>(nil)

    package init(channel: VirtualIPGuardChannel, table: DescriptorStoreTable) throws(SystemError) {
        self.channel = channel
        self.table = table
        let started = try Thread(name: "custody", stackBytes: 256 << 10) { [self] in run() }
        thread.withLock { $0 = started }
    }

    deinit { stored.withLock { $0.values.forEach { close($0.descriptor) } } }

    private func run() {
        while !isStopping.load(ordering: .acquiring) {
            let isIdle = stored.withLock { $0.isEmpty }
            Poll.wait(for: channel.raw, until: isIdle ? .distantFuture : .now() + Self.sweepInterval)
            let isConnected = stored.withLock { stored in
                let isConnected = receiveDescriptors(&stored)
                if isConnected { sweep(&stored) }
                return isConnected
            }
            if !isConnected { return }
        }
    }

    /// Adds the client sockets that the gateway has passed to `stored`, keyed by slot. Returns false if the gateway has
    /// closed the channel.
    private func receiveDescriptors(_ stored: inout [UInt32: StoredSocket]) -> Bool {
        while true {
            switch channel.receive() {
            case .wouldBlock: return true
            case .closed: return false
            case .datagram(let bytes, let descriptors):
                guard let entries = DescriptorStore.decodeEntries(bytes), entries.count == descriptors.count else {
                    Log.error("guard: cannot identify the connections that the gateway passed")
                    descriptors.forEach { close($0) }
                    continue
                }
                for (entry, descriptor) in zip(entries, descriptors) {
                    let connection = StoredSocket(descriptor: descriptor, generation: entry.generation)
                    guard entry.slot < table.capacity else {
                        close(descriptor)
                        continue
                    }
                    if let previous = stored.updateValue(connection, forKey: entry.slot) { close(previous.descriptor) }
                }
            }
        }
    }

    private func sweep(_ stored: inout [UInt32: StoredSocket]) {
        for (slot, connection) in stored where table.generation(Int(slot)) != connection.generation {
            close(connection.descriptor)
            stored[slot] = nil
        }
    }

    /// Closes the guard process's duplicates of the client sockets that the gateway has closed or moved away, without
    /// waiting for the periodic sweep.
    package func sweepNow() { stored.withLock { sweep(&$0) } }

    /// The number of client sockets of which the guard process holds duplicates, including busy ones. Reading it first
    /// receives any that are waiting on the channel.
    package var count: Int {
        stored.withLock { stored in
            _ = receiveDescriptors(&stored)
            return stored.count
        }
    }

    /// Removes the tunnels on `addresses` and captures those that can continue, because no byte was inside the gateway.
    /// The others are dropped silently. Call it before `takeIdleAndResetOthers`, under the same conditions.
    ///
    /// - Returns: The captured tunnels, and the flows of all.
    package func takeTunnels(_ addresses: Set<IPAddress>) -> (
        intact: [RepairedTunnel], all: [ConnectionRebuildRecord.Flow]
    ) {
        stored.withLock { stored in
            _ = receiveDescriptors(&stored)
            sweep(&stored)
            var (intact, all): ([RepairedTunnel], [ConnectionRebuildRecord.Flow]) = ([], [])
            for (slot, socket) in stored {
                guard let guarded = table.tunnel(Int(slot)), guarded.backendSlot != slot, stored[slot] != nil,
                    let client = MigratedConnection(describing: socket.descriptor), addresses.contains(client.local.ip),
                    let backend = stored[guarded.backendSlot].flatMap({ MigratedConnection(describing: $0.descriptor) })
                else { continue }
                (stored[slot], stored[guarded.backendSlot]) = (nil, nil)
                all += [client.flow, backend.flow]
                let tunnel = RepairedTunnel(capturing: MigratedTunnel(guarded.origin, client: client, backend: backend))
                if let tunnel, tunnel.image.offsets == guarded.offsets {
                    intact.append(tunnel)
                } else {
                    tunnel?.abandon()
                }
            }
            return (intact, all)
        }
    }

    /// Returns the idle connections to `addresses` and resets all others, because a request in flight cannot be
    /// resumed. Call it once the gateway has exited and no more packets arrive for the addresses.
    ///
    /// - Returns: The idle descriptors, which the caller now owns, and the flows of all connections to the addresses.
    ///   The flows are needed because an RST can be lost, and the kernel forgets a connection once it is reset.
    package func takeIdleAndResetOthers(_ addresses: Set<IPAddress>) -> (
        idle: [Int32], all: [ConnectionRebuildRecord.Flow]
    ) {
        defer { stop() }
        return stored.withLock { stored in
            _ = receiveDescriptors(&stored)
            sweep(&stored)
            var idle: [Int32] = []
            var all: [ConnectionRebuildRecord.Flow] = []
            for (slot, connection) in stored {
                let local = Socket.localAddress(of: connection.descriptor)
                let matchesAddress = local.map { addresses.contains($0.ip) } == true
                if matchesAddress, let local, let peer = Socket.peerAddress(of: connection.descriptor) {
                    all.append(ConnectionRebuildRecord.Flow(local: local, peer: peer))
                }
                if matchesAddress, isIdle(connection.descriptor, slot) {
                    idle.append(connection.descriptor)
                } else {
                    // The virtual address is no longer assigned here, so sending an RST from it needs IP_TRANSPARENT.
                    try? Socket.setTransparent(connection.descriptor, isIPv4: local?.ip.isIPv4 != false)
                    try? Socket.set(connection.descriptor, SOL_SOCKET, SO_MARK, Int32(NftablesBatch.passMark))
                    Socket.abort(connection.descriptor)
                    close(connection.descriptor)
                }
            }
            stored = [:]
            return (idle, all)
        }
    }

    /// Returns whether the gateway has read nothing from the socket since it marked the connection as idle. Checks
    /// three times, because data that arrives during the check can cause a false negative.
    private func isIdle(_ descriptor: Int32, _ slot: UInt32) -> Bool {
        (0..<3).contains { _ in clinux_consumed_bytes(descriptor) == table.consumed(Int(slot)) }
    }

    /// Stops the thread that receives the gateway's client sockets. The connections stay open as long as another
    /// process has descriptors for them.
    package func stop() {
        isStopping.store(true, ordering: .releasing)
        shutdown(channel.raw, Int32(SHUT_RDWR))
        thread.withLock { $0.take() }?.join()
    }
}
