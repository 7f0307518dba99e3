import Control
import Glibc
import Posix
import Raft
import VirtualIP

/// The state and descriptors that a suspended process passes to the new process in an upgrade. The descriptors are
/// duplicates that stay open until the new process has proven itself, so that a failed upgrade does not lose the
/// connections in the accept queues.
package final class UpgradeHandoffState {
    private let continuation: RaftResumeState?
    private let hadQuorum: Bool
    private let listeners: [SocketAddress: [Int32]]
    /// The descriptors of the data directory lock, the Raft listener and the admin listener, in this order.
    private let sockets: [Int32]
    private let notices: Int32?
    private let guardState: VirtualIPGuardUpgradeHandoff?

    package init(
        continuation: RaftResumeState?, hadQuorum: Bool, listeners: [SocketAddress: [Int32]], sockets: [Int32],
        notices: Int32?, guardState: VirtualIPGuardUpgradeHandoff?
    ) {
        self.continuation = continuation
        self.hadQuorum = hadQuorum
        self.listeners = listeners
        self.sockets = sockets
        self.notices = notices
        self.guardState = guardState
    }

    deinit {
        for descriptor in listeners.values.joined() { close(descriptor) }
        for descriptor in sockets + optionalDescriptors { close(descriptor) }
    }

    private var optionalDescriptors: [Int32] {
        (notices.map { [$0] } ?? []) + (guardState?.descriptors ?? [])
    }

    /// Sends the listeners, the node's state and its descriptors to the new process of an upgrade. The in-memory Raft
    /// state is included only if `continuing` is set. Returns false if a send fails.
    ///
    /// - Parameter isRollback: The previous version need not find a quorum. If that was lost, the node would stop.
    package func send(continuing: Bool, isRollback: Bool = false, through send: (UpgradeMessage, [Int32]) -> Bool)
        -> Bool
    {
        for (address, descriptors) in listeners {
            for batch in descriptors.chunks(of: DescriptorChannel.maxDescriptors) {
                guard send(.listeners(address), Array(batch)) else { return false }
            }
        }
        let state = UpgradeResumeState(
            continuation: continuing ? continuation : nil, hadQuorum: hadQuorum && !isRollback,
            hasNoticeSocket: notices != nil,
            guardWatch: guardState?.snapshot)
        return send(.state(state), sockets + optionalDescriptors)
    }

    /// Returns when the lease on virtual addresses that the new process of an upgrade inherits expires, or nil if there
    /// is none. `pause` is the duration of a leader's extended lease for the upgrade.
    func leaseEnd(_ pause: Nanoseconds) -> Instant? {
        continuation?.leaderState.map { $0.longLeaseSentAt + pause } ?? continuation?.borrowed?.validUntil
    }
}
