import Posix
import Synchronization

/// Keeps the DNS names of backends resolved on a dedicated thread, which sleeps while no query is due.
package final class DNSResolverThread: Sendable {
    package struct Snapshot: Sendable {
        /// A counter that increases whenever the endpoints or the problem of any name change.
        package var revision: UInt64 = 0
        package var records: [DNSName: DNSCacheEntry] = [:]
    }

    private struct Mailbox {
        var names: [DNSName: [DNSEndpoint]]?
        var urgent: Set<DNSName>?
        var isStopped = false
    }

    private let orders = Mutex(Mailbox())
    private let wake: WakeEvent
    private let table = Mutex(Snapshot())
    private let thread = Mutex<Thread?>(nil)

    /// Starts the resolver thread. `onChange` is called on that thread whenever the snapshot has a new revision.
    package init(_ sources: DNSSources, changed: @escaping @Sendable () -> Void) throws(SystemError) {
        wake = try WakeEvent()
        // The loop is created here so that its errors reach the caller. Only the new thread uses it afterwards.
        nonisolated(unsafe) let loop = try DNSEventLoop(sources)
        try loop.watch(wake.raw)
        let started = try Thread(name: "names") { [self] in run(loop, changed) }
        thread.withLock { $0 = started }
    }

    /// The latest published results for the names being resolved.
    package var current: Snapshot { table.withLock { $0 } }

    /// Replaces the set of names to resolve. A new name starts with the given endpoints, and a name that is already
    /// tracked keeps its state.
    package func setNames(_ names: [DNSName: [DNSEndpoint]]) { give { $0.names = names } }

    /// Sets the names that have failing backends, which are then resolved more often.
    package func hurry(_ names: Set<DNSName>) { give { $0.urgent = names } }

    /// Stops the resolver thread and waits for it to exit.
    package func stop() {
        give { $0.isStopped = true }
        thread.withLock { thread in
            thread?.join()
            thread = nil
        }
    }

    private func give(_ change: (inout Mailbox) -> Void) {
        orders.withLock { change(&$0) }
        wake.signal()
    }

    /// The minimum interval between snapshots when no endpoint or problem has changed. With many names, answers arrive
    /// constantly.
    private static let publishPause = Nanoseconds.seconds(1)

    private func run(_ loop: DNSEventLoop, _ changed: @Sendable () -> Void) {
        var publishesAt = Instant.zero
        while true {
            wake.clear()
            let new = orders.withLock { orders in
                defer { (orders.names, orders.urgent) = (nil, nil) }
                return orders
            }
            if new.isStopped { return }
            if let names = new.names { loop.replaceNames(names) }
            if let urgent = new.urgent { loop.hurry(urgent) }
            loop.ask()
            let isNews = table.withLock { $0.revision != loop.resolver.revision }
            if isNews || .now() >= publishesAt {
                publishesAt = .now() + Self.publishPause
                let next = Snapshot(revision: loop.resolver.revision, records: loop.resolver.records)
                table.withLock { $0 = next }
            }
            if isNews { changed() }
            do throws(SystemError) { try loop.wait() } catch {
                return Log.error("names: DNS resolution of backends has stopped: \(error)")
            }
        }
    }
}
