import CLinux
import Glibc
import Posix
import Synchronization

/// The guard's side of the `DescriptorStore`. It holds duplicates of the gateway's client sockets so that the
/// connections outlive the gateway process. A dedicated thread receives them and closes those that the gateway has
/// closed.
package final class GuardDescriptorStore: Sendable {
    /// How often the guard closes its duplicates of sockets that the gateway has closed. Such a socket lingers until
    /// then, but its FIN is sent at once.
    private static let sweepMilliseconds: Int32 = 100

    private struct StoredSocket {
        var descriptor: Int32
        var generation: UInt64
    }

    private let table: DescriptorStoreTable
    private let channel: GuardChannel
    private let held = Mutex<[UInt32: StoredSocket]>([:])
    private let isStopping = Atomic(false)
    private let thread = Mutex<Thread?>(nil)

    package init(channel: GuardChannel, table: DescriptorStoreTable) throws(SystemError) {
        self.channel = channel
        self.table = table
        let started = try Thread(name: "custody", stackBytes: 256 << 10) { [self] in run() }
        thread.withLock { $0 = started }
    }

    deinit { held.withLock { $0.values.forEach { close($0.descriptor) } } }

    private func run() {
        while !isStopping.load(ordering: .acquiring) {
            var waiting = pollfd(fd: channel.raw, events: Int16(POLLIN), revents: 0)
            _ = poll(&waiting, 1, held.withLock { $0.isEmpty } ? -1 : Self.sweepMilliseconds)
            let goesOn = held.withLock { held in
                let goesOn = take(&held)
                if goesOn { sweep(&held) }
                return goesOn
            }
            if !goesOn { return }
        }
    }

    /// Stores all descriptors that are waiting on the channel. Returns false if the gateway has closed the channel.
    private func take(_ held: inout [UInt32: StoredSocket]) -> Bool {
        while true {
            switch channel.receive() {
            case .nothing: return true
            case .end: return false
            case .datagram(let bytes, let descriptors):
                guard let entries = DescriptorStore.entries(bytes), entries.count == descriptors.count else {
                    Log.error("guard: cannot identify the connections that the gateway passed")
                    descriptors.forEach { close($0) }
                    continue
                }
                for (entry, descriptor) in zip(entries, descriptors) {
                    let connection = StoredSocket(descriptor: descriptor, generation: entry.generation)
                    guard entry.place < table.capacity else {
                        close(descriptor)
                        continue
                    }
                    if let former = held.updateValue(connection, forKey: entry.place) { close(former.descriptor) }
                }
            }
        }
    }

    private func sweep(_ held: inout [UInt32: StoredSocket]) {
        for (place, connection) in held where table.generation(Int(place)) != connection.generation {
            close(connection.descriptor)
            held[place] = nil
        }
    }

    /// Immediately closes the duplicates of the connections that the gateway has withdrawn from the store.
    package func letGo() { held.withLock { sweep(&$0) } }

    /// The number of stored connections, including busy ones.
    package var count: Int {
        held.withLock { held in
            _ = take(&held)
            return held.count
        }
    }

    /// Returns the idle connections to `addresses` and resets all others, because a request in flight cannot be
    /// resumed. Call it once the gateway has exited and no more packets arrive for the addresses.
    ///
    /// - Returns: The idle descriptors, which the caller now owns, and the flows of all connections to the addresses.
    ///   The flows are needed because an RST can be lost, and the kernel forgets a connection once it is reset.
    package func sortOut(_ addresses: Set<IPAddress>) -> (atRest: [Int32], all: [ConnectionRecord.Flow]) {
        defer { stop() }
        return held.withLock { held in
            _ = take(&held)
            sweep(&held)
            var atRest: [Int32] = []
            var all: [ConnectionRecord.Flow] = []
            for (place, connection) in held {
                let own = Socket.localAddress(of: connection.descriptor)
                let isOurs = own.map { addresses.contains($0.ip) } == true
                if isOurs, let own, let peer = Socket.peerAddress(of: connection.descriptor) {
                    all.append(ConnectionRecord.Flow(local: own, peer: peer))
                }
                if isOurs, isAtRest(connection.descriptor, place) {
                    atRest.append(connection.descriptor)
                } else {
                    // The address is no longer assigned here, so sending the RST from it needs IP_TRANSPARENT.
                    try? Socket.setTransparent(connection.descriptor, isIPv4: own?.ip.isIPv4 != false)
                    Socket.abort(connection.descriptor)
                    close(connection.descriptor)
                }
            }
            held = [:]
            return (atRest, all)
        }
    }

    /// Returns whether the gateway has read nothing from the socket since it marked the connection as idle. Checks
    /// three times, because data that arrives during the check can cause a false negative.
    private func isAtRest(_ descriptor: Int32, _ place: UInt32) -> Bool {
        (0..<3).contains { _ in clinux_consumed_bytes(descriptor) == table.consumed(Int(place)) }
    }

    /// Stops the thread. The stored connections stay open as long as another process has descriptors for them.
    package func stop() {
        isStopping.store(true, ordering: .releasing)
        shutdown(channel.raw, Int32(SHUT_RDWR))
        thread.withLock { $0.take() }?.join()
    }
}
