import CLinux
import Glibc
import Posix
import Synchronization

/// A shared-memory table in which a gateway records the state of the client connections whose sockets its guard process
/// has duplicates of. Only the gateway writes, and only when a connection is idle. The guard detects a busy connection
/// by comparing the kernel's byte count with the recorded one.
package final class DescriptorStoreTable: @unchecked Sendable {
    /// The state of one client connection in the memory that the gateway shares with its guard process. Its generation
    /// is zero if the slot is unused.
    private struct Entry: ~Copyable {
        let generation: Atomic<UInt64>
        let consumed: Atomic<UInt64>
    }

    package let capacity: Int
    private let descriptor: FileDescriptor
    private let entries: UnsafeMutablePointer<Entry>

    /// The admissions of tunnels follow the largest table in its file. They are not mapped, because the guard locks all
    /// of its memory.
    private static let maxCapacity = DescriptorStore.descriptionSlot(for: DescriptorStore.capacity)
    /// The number of otherwise unused slots that hold one `GuardedTunnel`.
    package static let slotsPerTunnel = 4
    /// In `consumed`, this bit marks a tunnel's client, and the other bits give the slot of its `GuardedTunnel`.
    private static let tunnelMark: UInt64 = 1 << 63
    /// A value of `consumed` that no socket has, for the backend's side of a tunnel.
    package static let neverIdle = tunnelMark - 1

    /// Creates a memfd for `capacity` connections. Pages that are never touched use no memory.
    package convenience init(capacity: Int) throws(SystemError) {
        precondition(1...Self.maxCapacity ~= capacity, "capacity out of range")
        let raw = clinux_memfd("gwnode-custody")
        guard raw >= 0 else { throw SystemError("create shared memory") }
        let memory = FileDescriptor(owning: raw)
        guard ftruncate(memory.raw, capacity * MemoryLayout<Entry>.stride) == 0 else {
            throw SystemError("create shared memory")
        }
        try self.init(memory: memory)
    }

    /// Maps the shared-memory connection table from a memfd that another process has passed.
    package init(memory: consuming FileDescriptor) throws(SystemError) {
        var status = stat()
        guard fstat(memory.raw, &status) == 0 else { throw SystemError("map shared memory") }
        capacity = min(Int(status.st_size) / MemoryLayout<Entry>.stride, Self.maxCapacity)
        guard capacity > 0 else { throw SystemError("map shared memory", code: EINVAL) }
        let bytes = capacity * MemoryLayout<Entry>.stride
        let address = mmap(nil, bytes, PROT_READ | PROT_WRITE, MAP_SHARED, memory.raw, 0)
        guard let address, address != MAP_FAILED else { throw SystemError("map shared memory") }
        entries = address.bindMemory(to: Entry.self, capacity: capacity)
        descriptor = memory
    }

    deinit { munmap(entries, capacity * MemoryLayout<Entry>.stride) }

    /// The memfd of the shared connection table, for passing to the guard process.
    package var raw: Int32 { descriptor.raw }

    /// Records that the connection in `slot` is idle after `consumed` bytes in total have been read from its socket. If
    /// the gateway is killed before it reads more, the guard process can preserve the connection.
    package func markIdle(_ slot: Int, generation: UInt64, consumed: UInt64) {
        entries[slot].consumed.store(consumed, ordering: .relaxed)
        entries[slot].generation.store(generation, ordering: .releasing)
    }

    /// Writes a tunnel's description into the unused slots from `slot` on. Returns the value of `consumed` for the
    /// entry of its client.
    package func describe(_ tunnel: GuardedTunnel, at slot: Int) -> UInt64 {
        var writer = BinaryWriter()
        // The slots have no room for the admission.
        var withoutAdmission: GuardedTunnel = tunnel
        withoutAdmission.origin.admission = []
        writer.write(withoutAdmission)
        let admission: [UInt8] = tunnel.origin.admission
        let isStored: Bool =
            !admission.isEmpty && pwrite(raw, admission, admission.count, admissionOffset(slot)) == admission.count
        writer.write(UInt16(isStored ? admission.count : 0))
        description(at: slot).copyBytes(from: writer.bytes)
        return Self.tunnelMark | UInt64(slot)
    }

    /// Returns the tunnel whose client has this slot, if any.
    package func tunnel(_ slot: Int) -> GuardedTunnel? {
        let position = consumed(slot) ^ Self.tunnelMark
        guard position < capacity, Int(position) + Self.slotsPerTunnel <= capacity else { return nil }
        var reader = BinaryReader(Array(description(at: Int(position))))
        guard var tunnel = try? reader.read(GuardedTunnel.self), let length = try? reader.read(UInt16.self) else {
            return nil
        }
        let count: Int = min(Int(length), TunnelOrigin.maxAdmissionBytes)
        var admission: [UInt8] = Array(repeating: 0, count: count)
        if count > 0, pread(raw, &admission, count, admissionOffset(Int(position))) == count {
            tunnel.origin.admission = admission
        }
        return tunnel
    }

    private func admissionOffset(_ slot: Int) -> Int {
        Self.maxCapacity * MemoryLayout<Entry>.stride + slot / Self.slotsPerTunnel * TunnelOrigin.maxAdmissionBytes
    }

    private func description(at slot: Int) -> UnsafeMutableRawBufferPointer {
        UnsafeMutableRawBufferPointer(start: entries + slot, count: Self.slotsPerTunnel * MemoryLayout<Entry>.stride)
    }

    /// Marks `slot` as unused, so that the guard process closes its duplicate of that connection's socket.
    package func clear(_ slot: Int) { entries[slot].generation.store(0, ordering: .releasing) }

    package func generation(_ slot: Int) -> UInt64 { entries[slot].generation.load(ordering: .acquiring) }

    package func consumed(_ slot: Int) -> UInt64 { entries[slot].consumed.load(ordering: .relaxed) }
}
