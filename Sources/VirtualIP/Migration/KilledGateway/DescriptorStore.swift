import Posix
import Synchronization

/// Passes duplicates of idle client sockets to the guard. If this process is killed, the guard moves the connections to
/// the next holder of their address. Shared between the workers, which store connections, and the guard's supervisor.
package final class DescriptorStore: Sendable {
    /// The maximum number of descriptors that are passed to the guard in one datagram.
    package static let batch = 64
    /// The maximum number of stored connections across all workers.
    package static let capacity = 65_536

    /// Identifies a stored connection. One entry accompanies each descriptor that is passed to the guard.
    package struct Entry: Sendable {
        package var place: UInt32
        package var generation: UInt64

        package init(place: UInt32, generation: UInt64) {
            self.place = place
            self.generation = generation
        }
    }

    package let table: DescriptorStoreTable
    private let mute: ResetFilter?
    private let channel = Mutex<GuardChannel?>(nil)
    private let guardsBegun = Atomic<UInt64>(0)
    private let present = Atomic<UInt64>(0)
    private let ownAddresses = Mutex<Set<IPAddress>>([])

    /// Creates the store. The guard also gets a duplicate of the socket of `resetFilter`, so that closing it does not
    /// delay this process's exit.
    package init(_ mute: ResetFilter? = nil) throws(SystemError) {
        table = try DescriptorStoreTable(capacity: Self.capacity)
        self.mute = mute
    }

    /// A number that identifies the guard that currently accepts connections, or 0 while there is none.
    package var presentGuard: UInt64 { present.load(ordering: .acquiring) }

    /// The virtual addresses whose connections are stored.
    package var addresses: Set<IPAddress> {
        get { ownAddresses.withLock { $0 } }
        set { ownAddresses.withLock { $0 = newValue } }
    }

    /// Opens a channel for a new guard, and returns the descriptors that must be passed to that guard.
    package func begin() throws(SystemError) -> DescriptorStoreEndpoint {
        let ends = try GuardChannel.pair()
        let end = DescriptorStoreEndpoint(channel: FileDescriptor(owning: ends.guard), table: table, mute: mute)
        channel.withLock { $0 = GuardChannel(owning: ends.gateway) }
        present.store(guardsBegun.add(1, ordering: .relaxed).newValue, ordering: .releasing)
        return end
    }

    /// Closes the channel after the guard has exited or was handed to a new process.
    package func end() {
        present.store(0, ordering: .releasing)
        channel.withLock { $0 = nil }
    }

    /// Passes the descriptors to the guard with SCM_RIGHTS. Returns false if the guard cannot accept them now.
    package func entrust(_ descriptors: [Int32], _ entries: [Entry]) -> Bool {
        var writer = BinaryWriter(reserving: entries.count * 12)
        for entry in entries {
            writer.write(entry.place)
            writer.write(entry.generation)
        }
        guard let channel = channel.withLock({ $0 }) else { return false }
        return channel.send(writer.bytes, passing: descriptors)
    }

    static func entries(_ bytes: [UInt8]) -> [Entry]? {
        var reader = BinaryReader(bytes)
        var entries: [Entry] = []
        do throws(BinaryDecodingError) {
            while reader.offset < bytes.count {
                entries.append(Entry(place: try reader.read(), generation: try reader.read()))
            }
            return entries
        } catch { return nil }
    }
}

/// The descriptors that a guard needs for its side of the `DescriptorStore`.
package final class DescriptorStoreEndpoint {
    private let channel: FileDescriptor
    private let table: DescriptorStoreTable
    private let mute: ResetFilter?

    init(channel: consuming FileDescriptor, table: DescriptorStoreTable, mute: ResetFilter?) {
        self.channel = channel
        self.table = table
        self.mute = mute
    }

    /// The channel, the shared table and the optional reset filter socket. They are valid for the lifetime of this
    /// object.
    package var descriptors: [Int32] { [channel.raw, table.raw] + (mute.map { [$0.socket] } ?? []) }
}
