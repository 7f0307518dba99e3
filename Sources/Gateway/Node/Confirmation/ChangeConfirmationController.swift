import Admin
import Model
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
    private let localName: String
    private let wake: @Sendable () -> Void

    init(of node: NodeConfiguration, isTakingOver: Bool, wake: @escaping @Sendable () -> Void) {
        var changes: UnconfirmedChanges<Completion> = UnconfirmedChanges(of: node.node.id)
        changes.isTakingOver = isTakingOver
        state = Lock((changes, false))
        localName = node.node.name
        self.wake = wake
    }

    var isAwaited: Bool { state.withLock { $0.changes.isAwaited } }

    /// The index up to which changes are in this node's routing tables.
    var inForceThrough: LogIndex { LogIndex(localIndex.load(ordering: .acquiring)) }

    func wait(for index: LogIndex, in view: ClusterStateView?, _ completion: @escaping Completion) {
        let now = Instant.now()
        let peers: ServingPeers = view.map { ServingPeers($0, at: now) } ?? ServingPeers(reachable: [], present: [])
        let isStopped = state.withLock { state in
            if !state.isStopped { state.changes.add(completion, for: index, on: peers, at: now) }
            return state.isStopped
        }
        if isStopped { completion([localName]) } else { wake() }
    }

    func handle(_ message: ChangeConfirmation, from peer: NodeID) {
        state.withLock { $0.changes.handle(message, from: peer) }
        wake()
    }

    /// Call this once the old process of an upgrade has handed its clients over.
    func didTakeOver() {
        state.withLock { $0.changes.isTakingOver = false }
        wake()
    }

    func update(inForceThrough index: LogIndex, _ context: NodeContext) {
        localIndex.store(index.number, ordering: .releasing)
        if isAwaited { turn(context, at: .now()) }
    }

    /// The changes are committed, so a node that stops or is replaced reports their success, with the nodes that lag.
    func stop(_ context: NodeContext) {
        state.withLock { $0.isStopped = true }
        turn(context, at: .distantFuture)
    }

    private func turn(_ context: NodeContext, at time: Instant) {
        guard let view = context.view.current else { return }
        let (index, peers): (LogIndex, ServingPeers) = (inForceThrough, ServingPeers(view, at: .now()))
        let result = state.withLock { $0.changes.turn(inForceThrough: index, peers: peers, at: time) }
        for (message, peer) in result.messages { context.raft.send(peerMessage: message.encoded(), to: peer) }
        for (completion, lagging) in result.finished {
            completion(lagging.compactMap { MemberDirectory(of: view, context.configuration)[$0]?.name })
        }
    }
}
