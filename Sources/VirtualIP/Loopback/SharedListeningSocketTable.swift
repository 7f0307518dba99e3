import Glibc
import Posix

/// The listening sockets of loopback virtual addresses that this node knows, whichever node accepts from them.
struct SharedListeningSocketTable: Sendable {
    /// How long clients wait for the next holder before they are refused.
    static let maxWait = Nanoseconds.seconds(1)

    private struct Entry {
        let sockets: SharedListeningSockets
        var ownerlessSince: Instant?
    }

    private var entries: [Entry] = []

    mutating func insert(_ sockets: SharedListeningSockets) {
        entries.removeAll { $0.sockets.identity == sockets.identity }
        entries.append(Entry(sockets: sockets))
    }

    /// Returns the sockets that a new holder of `endpoint` should accept from. If there are more than it has workers,
    /// they are shut down, because some would never be served.
    func sockets(for endpoint: SocketAddress, workers: Int) -> SharedListeningSockets? {
        guard let sockets = entries.last(where: { $0.sockets.endpoint == endpoint && $0.sockets.isListening })?.sockets
        else { return nil }
        if sockets.descriptors.count <= workers { return sockets }
        sockets.shutDown()
        return nil
    }

    func disown(by pid: pid_t) {
        for entry in entries { entry.sockets.disown(by: pid) }
    }

    /// Closes the duplicates of a process that passes its sockets on by itself, as in an upgrade.
    mutating func forget(ownedBy pid: pid_t) { entries.removeAll { $0.sockets.owner == pid } }

    /// Shuts down the sockets that nobody has taken over in time, or that the new holder has replaced with others.
    mutating func expire(at now: Instant) {
        let served = Set(entries.filter { $0.sockets.owner != nil && $0.sockets.isListening }.map(\.sockets.endpoint))
        for index in entries.indices {
            let sockets = entries[index].sockets
            let since = sockets.owner == nil ? entries[index].ownerlessSince ?? now : nil
            entries[index].ownerlessSince = since
            if let since, now - since >= Self.maxWait || served.contains(sockets.endpoint) { sockets.shutDown() }
        }
        entries.removeAll { !$0.sockets.isListening }
    }
}
