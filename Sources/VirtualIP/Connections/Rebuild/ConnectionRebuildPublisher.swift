import Posix
import Synchronization

/// Sends the TCP state of the workers' client connections to the other nodes, which can rebuild the connections if this
/// machine dies. Shared between the workers and the consensus thread, which knows the peers.
package final class ConnectionRebuildPublisher: Sendable {
    package static let scanInterval = Nanoseconds.milliseconds(100)
    /// The state of each client connection is sent to the other nodes again after this time, because a node may have
    /// missed it or joined since.
    package static let resendInterval = Nanoseconds.seconds(5)
    /// The maximum number of connection records (about 60 bytes each) that the workers together send to other nodes per
    /// periodic scan of their connections. The rest wait for the next scan.
    private static let maxRecordsPerScan = 2048

    package typealias Send = @Sendable ([ConnectionRebuildRecord]) -> Void

    private struct Subscription {
        var addresses: Set<IPAddress>
        var send: Send
    }

    private let subscription = Lock<Subscription?>(nil)
    /// Whether connection state is being sent to other nodes. It is atomic so that workers can check it without taking
    /// the lock.
    private let hasSubscription = Atomic(false)
    private let sent = Atomic<UInt64>(0)
    private let subscriptionCount = Atomic<UInt32>(0)

    package init() {}

    /// Starts sending the TCP state of connections to the virtual `addresses` to other nodes, which can rebuild them if
    /// this machine dies. `send` is called on the worker threads.
    package func share(connectionsTo addresses: Set<IPAddress>, _ send: @escaping Send) {
        subscription.withLock { $0 = Subscription(addresses: addresses, send: send) }
        subscriptionCount.add(1, ordering: .relaxed)
        hasSubscription.store(true, ordering: .relaxed)
    }

    package func stop() {
        hasSubscription.store(false, ordering: .relaxed)
        subscription.withLock { $0 = nil }
    }

    var sentCount: UInt64 { sent.load(ordering: .relaxed) }

    package var isEnabled: Bool { hasSubscription.load(ordering: .relaxed) }
    /// A counter that changes whenever a peer may not have received any connection state yet, so that workers send that
    /// of all their connections again.
    package var generation: UInt32 { subscriptionCount.load(ordering: .relaxed) }

    package func shares(_ address: IPAddress) -> Bool {
        subscription.withLock { $0?.addresses.contains(address) == true }
    }

    package static func recordsPerWorker(among workers: Int) -> Int { max(maxRecordsPerScan / workers, 16) }

    package func publish(_ records: [ConnectionRebuildRecord]) {
        guard let send = subscription.withLock({ $0?.send }) else { return }
        sent.add(UInt64(records.count), ordering: .relaxed)
        send(records)
    }
}
