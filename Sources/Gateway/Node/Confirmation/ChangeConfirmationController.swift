import Admin
import Posix
import Raft
import State
import Synchronization

/// Delays the response to a change until every reachable node serves it. The control thread calls `update`, and any
/// thread may call the other methods.
final class ChangeConfirmationController: Sendable {
    /// Gets the names of the nodes that do not serve the change yet.
    typealias Completion = @Sendable ([String]) -> Void

    private let state: Lock<(changes: UnconfirmedChanges<Completion>, isStopped: Bool)>
    private let localIndex: Atomic<UInt64> = Atomic(0)
    private let wake: @Sendable () -> Void

    init(of localID: NodeID, wake: @escaping @Sendable () -> Void) {
        state = Lock((UnconfirmedChanges(of: localID), false))
        self.wake = wake
    }

    var isAwaited: Bool { state.withLock { $0.changes.isAwaited } }

    /// The index up to which changes are in this node's routing tables.
    var inForceThrough: LogIndex { LogIndex(localIndex.load(ordering: .acquiring)) }

    func wait(for index: LogIndex, in view: ClusterStateView?, _ completion: @escaping Completion) {
        let now = Instant.now()
        let peers: [NodeID] = view?.reachable(at: now) ?? []
        let isStopped = state.withLock { state in
            if !state.isStopped { state.changes.add(completion, for: index, on: peers, at: now) }
            return state.isStopped
        }
        if isStopped { completion([]) } else { wake() }
    }

    func handle(_ message: ChangeConfirmation, from peer: NodeID) {
        state.withLock { $0.changes.handle(message, from: peer) }
        wake()
    }

    func update(inForceThrough index: LogIndex, _ context: NodeContext) {
        localIndex.store(index.number, ordering: .releasing)
        guard isAwaited, let view = context.view.current else { return }
        let result = state.withLock { $0.changes.turn(inForceThrough: index, connected: view.connected, at: .now()) }
        for (message, peer) in result.messages { context.raft.send(peerMessage: message.encoded(), to: peer) }
        for (completion, lagging) in result.finished {
            completion(lagging.compactMap { MemberDirectory(of: view, context.configuration)[$0]?.name })
        }
    }

    /// The changes are committed, so a node that stops still reports their success.
    func stop() {
        let result = state.withLock { state in
            state.isStopped = true
            return state.changes.turn(inForceThrough: .zero, connected: [], at: .distantFuture)
        }
        for (completion, _) in result.finished { completion([]) }
    }
}
