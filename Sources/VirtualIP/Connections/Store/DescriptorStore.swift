import Posix
import Synchronization

/// Keeps the netfilter socket of the filter for outgoing resets open for as long as it lives.
package protocol ResetFilterSocketOwner: AnyObject, Sendable {
    var socket: Int32 { get }
}

/// Passes duplicates of idle client sockets to the guard, a helper process that outlives the gateway. If this process
/// is killed, the guard moves the connections to the next gateway that holds their virtual address. Shared between the
/// workers, which store connections, and the guard's supervisor.
package final class DescriptorStore: Sendable {
    /// The maximum number of client sockets that are passed to the guard process in one datagram.
    package static let batchSize = 64
    /// The maximum number of client sockets, across all workers, of which the guard process keeps duplicates in case
    /// the gateway is killed.
    package static let capacity = 65_536

    /// Identifies a client connection whose socket the guard process keeps a duplicate of. One entry accompanies each
    /// descriptor that is passed to it.
    package struct Entry: Sendable {
        package var slot: UInt32
        package var generation: UInt64

        package init(slot: UInt32, generation: UInt64) {
            self.slot = slot
            self.generation = generation
        }
    }

    package let table: DescriptorStoreTable
    private let resetFilter: (any ResetFilterSocketOwner)?
    private let channel = Lock<VirtualIPGuardChannel?>(nil)
    private let guardCount = Atomic<UInt64>(0)
    private let currentGuard = Atomic<UInt64>(0)
    private let storedAddresses = Lock<Set<IPAddress>>([])

    /// Creates the store through which client sockets are passed to the guard process. The guard also gets a duplicate
    /// of the socket of `resetFilter`, so that the kernel's slow close of it does not delay this process's exit.
    package init(_ resetFilter: (any ResetFilterSocketOwner)? = nil) throws(SystemError) {
        table = try DescriptorStoreTable(capacity: Self.descriptionSlot(for: Self.capacity))
        self.resetFilter = resetFilter
    }

    /// The table has the slots of all clients first, then those of their tunnels' backends, and then the descriptions.
    package static func backendSlot(for slot: Int) -> Int { capacity + slot }

    package static func descriptionSlot(for slot: Int) -> Int {
        2 * capacity + slot * DescriptorStoreTable.slotsPerTunnel
    }

    /// A number that identifies the guard process that currently accepts duplicates of client sockets, or 0 while there
    /// is none. It changes when a new guard connects.
    package var guardGeneration: UInt64 { currentGuard.load(ordering: .acquiring) }

    /// The virtual addresses whose client sockets are duplicated into the guard process, so that they survive if the
    /// gateway is killed.
    package var addresses: Set<IPAddress> {
        get { storedAddresses.withLock { $0 } }
        set { storedAddresses.withLock { $0 = newValue } }
    }

    /// Opens the channel over which a new guard process receives client sockets, and returns the descriptors that must
    /// be passed to that guard.
    package func connect() throws(SystemError) -> DescriptorStoreEndpoint {
        let ends = try VirtualIPGuardChannel.pair()
        let endpoint = DescriptorStoreEndpoint(
            channel: FileDescriptor(owning: ends.guard), table: table, resetFilter: resetFilter)
        channel.withLock { $0 = VirtualIPGuardChannel(owning: ends.gateway) }
        currentGuard.store(guardCount.add(1, ordering: .relaxed).newValue, ordering: .releasing)
        return endpoint
    }

    /// Closes the channel for client sockets after the guard process has exited or was adopted by the new process of an
    /// upgrade.
    package func disconnect() {
        currentGuard.store(0, ordering: .releasing)
        channel.withLock { $0 = nil }
    }

    /// Passes duplicates of client sockets to the guard process with SCM_RIGHTS, so that they survive if the gateway is
    /// killed. Returns false if the guard cannot accept them now.
    package func store(_ descriptors: [Int32], _ entries: [Entry]) -> Bool {
        var writer = BinaryWriter(reserving: entries.count * 12)
        for entry in entries {
            writer.write(entry.slot)
            writer.write(entry.generation)
        }
        guard let channel = channel.withLock({ $0 }) else { return false }
        return channel.send(writer.bytes, passing: descriptors)
    }

    package static func decodeEntries(_ bytes: [UInt8]) -> [Entry]? {
        var reader = BinaryReader(bytes)
        var entries: [Entry] = []
        do throws(BinaryDecodingError) {
            while reader.offset < bytes.count {
                entries.append(Entry(slot: try reader.read(), generation: try reader.read()))
            }
            return entries
        } catch { return nil }
    }
}

/// The descriptors that a guard process needs to receive and track duplicates of the gateway's client sockets (see
/// `DescriptorStore`).
package final class DescriptorStoreEndpoint {
    private let channel: FileDescriptor
    private let table: DescriptorStoreTable
    private let resetFilter: (any ResetFilterSocketOwner)?

    init(channel: consuming FileDescriptor, table: DescriptorStoreTable, resetFilter: (any ResetFilterSocketOwner)?) {
        self.channel = channel
        self.table = table
        self.resetFilter = resetFilter
    }

    /// The descriptors to pass to the guard process: the channel for client sockets, the shared-memory table and the
    /// reset filter's socket, if any. They are valid for the lifetime of this object.
    package var descriptors: [Int32] { [channel.raw, table.raw] + (resetFilter.map { [$0.socket] } ?? []) }
}
