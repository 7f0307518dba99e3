import CLinux
import Glibc
import Posix
import Raft
import Synchronization

/// Does for the provider `loopback` what the guard does for `netlink`, through connections between the nodes of one
/// machine. The kernel closes them when a process dies, which proves that its lease has ended. They also carry the
/// holder's listening sockets, so that the next holder finds the clients that have arrived in between.
package final class LoopbackPeerLink: Sendable {
    package struct Cluster: Sendable {
        /// The notice key of each other node's current process.
        package var peers: [NodeID: ReleaseNoticeSigningKey]
        package var lease: LeaderLease?

        package init(peers: [NodeID: ReleaseNoticeSigningKey], lease: LeaderLease?) {
            self.peers = peers
            self.lease = lease
        }
    }

    package enum Event: Equatable, Sendable {
        case leaderDied(NodeID, Term)
        /// Another process has shut down sockets from which this node accepts.
        case socketsLost
    }

    private struct State {
        var known = SharedListeningSocketTable()
        var held: [SocketAddress: SharedListeningSockets] = [:]
        /// Whether other nodes get the held sockets.
        var isSharing = false
        var mayHaveLostSockets = false
        var isStopping = false
    }

    private static let interval = Nanoseconds.milliseconds(100)

    private let state = Lock(State())
    private let wake: WakeEvent
    private let retirement: WakeEvent
    private let thread = Lock<Thread?>(nil)

    /// Both closures are called on the link's thread.
    package init(
        key: ReleaseNoticeSigningKey, cluster: @escaping @Sendable () -> Cluster?,
        deliver: @escaping @Sendable (Event) -> Void
    ) throws(SystemError) {
        wake = try WakeEvent()
        retirement = try WakeEvent()
        let listener = try LoopbackPeerListener.open(key: key).take()
        let started = try Thread(name: "loopback", stackBytes: 256 << 10) { [self] in
            ThreadPriority.raise()
            run(FileDescriptor(owning: listener), cluster, deliver)
        }
        thread.withLock { $0 = started }
    }

    /// Ends the link without proving anything about this node's lease.
    package func stop() {
        retirement.signal()
        state.withLock { $0.isStopping = true }
        wake.signal()
        thread.withLock { $0.take() }?.join()
        state.withLock { $0 = State(isStopping: true) }
    }

    /// Returns duplicates of the sockets that the previous holder of `endpoint` has left, which the caller then owns.
    package func takeOver(_ endpoint: SocketAddress, workers: Int) -> [Int32] {
        state.withLock { state in
            guard let sockets = state.known.sockets(for: endpoint, workers: workers) else { return [] }
            sockets.own()
            return sockets.descriptors.map(FileDescriptor.duplicate)
        }
    }

    /// Takes ownership of duplicates of the sockets from which this node now accepts, and shares them.
    package func hold(_ endpoint: SocketAddress, on descriptors: [Int32]) {
        let sockets = SharedListeningSockets(endpoint, owning: descriptors)
        guard descriptors.count <= Int(CLINUX_MAX_DESCRIPTORS) else { return }
        sockets.own()
        state.withLock { state in
            state.held[endpoint] = sockets
            state.known.insert(sockets)
        }
        wake.signal()
    }

    /// Leaves the sockets of `endpoint` to the next holder. Returns false if there can be none, and the caller must shut
    /// them down.
    package func leave(_ endpoint: SocketAddress) -> Bool {
        state.withLock { state in
            guard let sockets = state.held.removeValue(forKey: endpoint) else { return false }
            sockets.disown(by: getpid())
            return state.isSharing
        }
    }

    /// Returns the held endpoints whose sockets another process has shut down, once `socketsLost` has been delivered.
    package func takeLost() -> [SocketAddress] {
        state.withLock { state in
            guard state.mayHaveLostSockets else { return [] }
            state.mayHaveLostSockets = false
            return state.held.values.filter { !$0.isListening }.map(\.endpoint)
        }
    }

    private func run(_ listener: consuming FileDescriptor, _ readCluster: () -> Cluster?, _ deliver: (Event) -> Void) {
        var watchers: [LoopbackWatcher] = []
        var watched: [(node: NodeID, peer: WatchedLoopbackPeer)] = []
        var triedKeys: [NodeID: ReleaseNoticeSigningKey] = [:]
        while !state.withLock({ $0.isStopping }) {
            watched.removeAll { !receive(from: $0.peer, of: $0.node, deliver) }
            watchers.removeAll(where: \.isGone)
            while let watcher = LoopbackPeerListener.accept(on: listener.raw) { watchers.append(watcher) }
            if let cluster = readCluster() {
                for (node, key) in cluster.peers where triedKeys.updateValue(key, forKey: node) != key {
                    if let peer = WatchedLoopbackPeer(key: key) { watched.append((node, peer)) }
                }
                update(&watchers, cluster, deliver)
            }
            let descriptors = [listener.raw, wake.raw] + watched.map(\.peer.channel.raw)
            Poll.wait(forInput: descriptors, until: .now() + Self.interval)
            wake.clear()
        }
    }

    private func update(_ watchers: inout [LoopbackWatcher], _ cluster: Cluster, _ deliver: (Event) -> Void) {
        let now = Instant.now()
        let isSharing = !watchers.isEmpty
        let held = state.withLock { state in
            state.isSharing = isSharing
            state.known.expire(at: now)
            return Array(state.held.values)
        }
        if !held.allSatisfy(\.isListening) {
            state.withLock { $0.mayHaveLostSockets = true }
            deliver(.socketsLost)
        }
        // The end of a lease counts for all earlier terms, so it proves nothing while their leases may still be valid.
        let term = cluster.lease.flatMap { now >= $0.claimableFrom ? $0.term : nil }
        for index in watchers.indices {
            watchers[index].update(retirement: retirement.raw, term: term, sockets: isSharing ? held : [])
        }
    }

    /// Returns false once the peer's process has ended.
    private func receive(from peer: WatchedLoopbackPeer, of node: NodeID, _ deliver: (Event) -> Void) -> Bool {
        while let event = peer.nextEvent() {
            switch event {
            case .listening(let sockets): state.withLock { $0.known.insert(sockets) }
            case .died(let term):
                state.withLock { $0.known.disown(by: peer.pid) }
                if let term { deliver(.leaderDied(node, term)) }
                return false
            case .retired:
                state.withLock { $0.known.forget(ownedBy: peer.pid) }
                return false
            }
        }
        return true
    }
}
