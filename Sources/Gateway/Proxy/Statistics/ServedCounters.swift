import Model
import Posix
import Synchronization

/// One worker's part of the `ServedRequests` of a route or an upstream: the count, and the last two different clients,
/// each with the time in units of about a second.
struct ServedCounters {
    static let count = 3
    private static let timeShift: UInt64 = 30

    private let counters: UnsafeMutablePointer<Atomic<UInt64>>

    @inline(__always)
    init(_ counters: UnsafeMutablePointer<Atomic<UInt64>>) { self.counters = counters }

    @inline(__always)
    func record(_ client: ClientFingerprint, at now: Instant) {
        counters[0].increase()
        let last = counters[1].load(ordering: .relaxed)
        if last >> 32 != UInt64(client.value) { counters[2].store(last, ordering: .relaxed) }
        let time = UInt32(truncatingIfNeeded: now.nanoseconds >> Self.timeShift)
        counters[1].store(UInt64(client.value) << 32 | UInt64(time), ordering: .relaxed)
    }

    func add(to total: inout ServedRequests) {
        total.count &+= counters[0].load(ordering: .relaxed)
        for index in 1..<Self.count {
            let word = counters[index].load(ordering: .relaxed)
            if word == 0 { continue }
            let time = Instant(nanoseconds: (word & 0xffff_ffff) << Self.timeShift)
            total.lastClients.append((ClientFingerprint(value: UInt32(word >> 32)), time))
        }
    }
}
