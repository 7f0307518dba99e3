import HTTP
import Model
import Synchronization

/// One worker's counters for one listener with `forwardTo`. Only that worker writes them, and any thread may read them.
struct TCPListenerCounters {
    /// The number of counters per worker, rounded up to whole CPU cache lines to avoid false sharing.
    fileprivate static let count = (offsetOfEnded + TunnelEndReason.allCases.count + 7) & ~7
    private static var offsetOfAccepted: Int { 0 }
    private static var offsetOfReceived: Int { 1 }
    private static var offsetOfSent: Int { 2 }
    private static var offsetOfEnded: Int { 3 }

    fileprivate let counters: UnsafeMutablePointer<Atomic<UInt64>>

    func countAccepted() { counters[Self.offsetOfAccepted].increase() }

    @inline(__always)
    func countReceived(_ bytes: Int) { counters[Self.offsetOfReceived].increase(by: UInt64(bytes)) }

    @inline(__always)
    func countSent(_ bytes: Int) { counters[Self.offsetOfSent].increase(by: UInt64(bytes)) }

    func countEnded(_ reason: TunnelEndReason) { counters[Self.offsetOfEnded + reason.rawValue].increase() }

    fileprivate func add(to total: inout TCPListenerStats) {
        for reason in TunnelEndReason.allCases {
            total.ended[reason, default: 0] += counters[Self.offsetOfEnded + reason.rawValue].load(ordering: .relaxed)
        }
        total.accepted += counters[Self.offsetOfAccepted].load(ordering: .relaxed)
        total.bytesReceived += counters[Self.offsetOfReceived].load(ordering: .relaxed)
        total.bytesSent += counters[Self.offsetOfSent].load(ordering: .relaxed)
    }
}

/// The name and counters of a listener with `forwardTo`.
///
/// Connections refer to it without a reference count, and outlive both routing tables and their listener. So it is kept
/// for as long as the node runs; only a new revision of the gateway file can add one.
final class TCPListenerState: @unchecked Sendable {
    let name: UnsafeRawBufferPointer
    private let memory: UnsafeMutablePointer<Atomic<UInt64>>
    private let workers: Int

    init(name: String, workers: Int) {
        self.name = UnsafeRawBufferPointer(allocateCopy(Array(name.utf8)))
        self.workers = workers
        memory = .allocateCounters(workers * TCPListenerCounters.count)
    }

    deinit {
        name.deallocate()
        memory.deallocate()
    }

    func counters(of worker: Int) -> TCPListenerCounters {
        TCPListenerCounters(counters: memory + worker * TCPListenerCounters.count)
    }

    var stats: TCPListenerStats {
        var total = TCPListenerStats()
        for worker in 0..<workers { counters(of: worker).add(to: &total) }
        return total
    }
}
