import Synchronization
import VirtualIPModel

package struct ConnectionRebuildOutcome: Sendable {
    /// The number of the dead machine's connections that were restored on this node. One that awaits a
    /// retransmission may still be reset later, and is then also counted as ended.
    package var restored = 0
    package var ended = 0
    /// The number of connections that the client had already closed, or replaced by a new one from the same port.
    package var gone = 0

    package init() {}
}

/// The thread-safe counters behind `RebuiltConnectionCounts`.
package final class ConnectionRebuildStats: Sendable {
    private let here = Atomic<UInt64>(0)
    private let ended = Atomic<UInt64>(0)
    private let gone = Atomic<UInt64>(0)
    private let known = Atomic<UInt64>(0)
    private let refused = Atomic<UInt64>(0)

    package init() {}

    package func add(_ outcome: ConnectionRebuildOutcome) {
        here.add(UInt64(outcome.restored), ordering: .relaxed)
        ended.add(UInt64(outcome.ended), ordering: .relaxed)
        gone.add(UInt64(outcome.gone), ordering: .relaxed)
    }

    package func setKnown(_ count: Int) { known.store(UInt64(count), ordering: .relaxed) }
    package func addRefused(_ count: Int) { refused.add(UInt64(count), ordering: .relaxed) }

    package func snapshot(_ sharing: ConnectionRebuildPublisher?) -> RebuiltConnectionCounts {
        RebuiltConnectionCounts(
            here: here.load(ordering: .relaxed), ended: ended.load(ordering: .relaxed),
            gone: gone.load(ordering: .relaxed), known: known.load(ordering: .relaxed),
            refused: refused.load(ordering: .relaxed), shared: sharing?.sentCount ?? 0)
    }
}
