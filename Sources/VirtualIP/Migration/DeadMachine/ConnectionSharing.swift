import Posix
import Synchronization

/// What the workers tell other nodes of clients' connections. Shared by them and whoever knows the other nodes.
package final class ConnectionSharing: Sendable {
    /// How often a worker looks at them.
    package static let interval = Nanoseconds.milliseconds(100)
    /// A record is sent again after this time: a node may have missed it, or be new.
    package static let renewal = Nanoseconds.seconds(5)
    /// Records in an interval, of all workers together; more wait for the next one. Some 60 bytes each.
    private static let recordsInInterval = 2048

    package typealias Send = @Sendable ([ConnectionRecord]) -> Void

    private struct Order {
        var addresses: Set<IPAddress>
        var send: Send
    }

    private let order = Mutex<Order?>(nil)
    /// So that a worker need not take the lock to find nothing.
    private let hasOrder = Atomic(false)
    private let sent = Atomic<UInt64>(0)
    private let orders = Atomic<UInt32>(0)

    package init() {}

    /// From now on connections to `addresses`, which another node could hold next, are told to `send`, on the threads of the
    /// workers.
    package func share(connectionsTo addresses: Set<IPAddress>, _ send: @escaping Send) {
        order.withLock { $0 = Order(addresses: addresses, send: send) }
        orders.add(1, ordering: .relaxed)
        hasOrder.store(true, ordering: .relaxed)
    }

    package func stop() {
        hasOrder.store(false, ordering: .relaxed)
        order.withLock { $0 = nil }
    }

    /// How many records were sent since the start.
    var count: UInt64 { sent.load(ordering: .relaxed) }

    package var isOn: Bool { hasOrder.load(ordering: .relaxed) }
    /// Another one whenever there may be a node that has heard of nothing yet.
    package var round: UInt32 { orders.load(ordering: .relaxed) }

    package func shares(_ address: IPAddress) -> Bool { order.withLock { $0?.addresses.contains(address) == true } }

    package static func recordsInInterval(ofEach workers: Int) -> Int { max(recordsInInterval / workers, 16) }

    package func publish(_ records: [ConnectionRecord]) {
        guard let send = order.withLock({ $0?.send }) else { return }
        sent.add(UInt64(records.count), ordering: .relaxed)
        send(records)
    }
}
