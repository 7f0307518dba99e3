import Model
import Posix
import Synchronization

/// Keeps the DNS names of backends resolved on a dedicated thread, which sleeps while no query is due.
package final class DNSResolverThread: Sendable {
    package struct Snapshot: Sendable {
        /// A counter that increases whenever the endpoints or the lookup error of a DNS name change, so that callers
        /// can detect new results.
        package var revision: UInt64 = 0
        package var records: [DNSName: DNSCacheEntry] = [:]
    }

    private struct Mailbox {
        var names: [DNSName: [DNSEndpoint]]?
        var expedited: [DNSName: DNSNameHealth]?
        var isStopped = false
    }

    private let mailbox = Lock(Mailbox())
    private let wake: WakeEvent
    private let snapshot = Lock(Snapshot())
    private let thread = Lock<Thread?>(nil)

    /// Starts the DNS resolver thread. `onChange` is called on that thread whenever it publishes changed results.
    package init(_ sources: DNSConfigurationSources, onChange: @escaping @Sendable () -> Void) throws(SystemError) {
        wake = try WakeEvent()
        // The loop is created here so that its errors reach the caller. Only the new thread uses it afterwards.
        nonisolated(unsafe) let loop = try DNSEventLoop(sources)
        try loop.watch(wake.raw)
        let started = try Thread(name: "names") { [self] in run(loop, onChange) }
        thread.withLock { $0 = started }
    }

    /// The latest DNS results that the resolver thread has published.
    package var current: Snapshot { snapshot.withLock { $0 } }

    /// Replaces the set of names to resolve. A new name starts with the given endpoints, and a name that is already
    /// tracked keeps its state.
    package func setNames(_ names: [DNSName: [DNSEndpoint]]) { post { $0.names = names } }

    /// Sets the names that have failing backends, which are then resolved more often.
    package func expedite(_ names: [DNSName: DNSNameHealth]) { post { $0.expedited = names } }

    /// Stops the resolver thread and waits for it to exit.
    package func stop() {
        post { $0.isStopped = true }
        thread.withLock { thread in
            thread?.join()
            thread = nil
        }
    }

    private func post(_ change: (inout Mailbox) -> Void) {
        mailbox.withLock { change(&$0) }
        wake.signal()
    }

    /// The minimum interval at which the resolver thread publishes DNS results in which no endpoint or error has
    /// changed. With many names, answers arrive constantly.
    private static let publishInterval = Nanoseconds.seconds(1)

    private func run(_ loop: DNSEventLoop, _ onChange: @Sendable () -> Void) {
        var nextPublishTime = Instant.zero
        while true {
            wake.clear()
            let pending = mailbox.withLock { mailbox in
                defer { (mailbox.names, mailbox.expedited) = (nil, nil) }
                return mailbox
            }
            if pending.isStopped { return }
            if let names = pending.names { loop.replaceNames(names) }
            if let expedited = pending.expedited { loop.expedite(expedited) }
            loop.reloadFilesAndSendQueries()
            let hasChanged = snapshot.withLock { $0.revision != loop.resolver.revision }
            if hasChanged || .now() >= nextPublishTime {
                nextPublishTime = .now() + Self.publishInterval
                let next = Snapshot(revision: loop.resolver.revision, records: loop.resolver.records)
                snapshot.withLock { $0 = next }
            }
            if hasChanged { onChange() }
            do throws(SystemError) { try loop.wait() } catch {
                return Log.error("names: DNS resolution of backends has stopped: \(error)")
            }
        }
    }
}
