import Gateway
import Glibc
import Posix
import Raft
import VirtualIP

/// The state and descriptors that a suspended process passes to the new process in an upgrade. The descriptors are
/// duplicates that stay open until the new process has proven itself, so that a failed upgrade does not lose the
/// connections in the accept queues.
final class SuspendedNode {
    private let continuation: RaftResumeState?
    private let hadQuorum: Bool
    private let listeners: [SocketAddress: [Int32]]
    /// The descriptors of the data directory lock, the Raft listener and the admin listener, in this order.
    private let sockets: [Int32]
    private let notices: Int32?
    private let passed: GuardHandoff?

    init(
        continuation: RaftResumeState?, hadQuorum: Bool, listeners: [SocketAddress: [Int32]], sockets: [Int32],
        notices: Int32?, passed: GuardHandoff?
    ) {
        self.continuation = continuation
        self.hadQuorum = hadQuorum
        self.listeners = listeners
        self.sockets = sockets
        self.notices = notices
        self.passed = passed
    }

    deinit {
        for descriptor in listeners.values.joined() { close(descriptor) }
        for descriptor in sockets + extras { close(descriptor) }
    }

    private var extras: [Int32] {
        (notices.map { [$0] } ?? []) + (passed?.descriptors ?? [])
    }

    /// Sends the listeners, the state and the descriptors to the new process. Returns false if a send fails.
    func give(to newProcess: NewProcess, continuing: Bool) -> Bool {
        for (address, descriptors) in listeners {
            for part in descriptors.pieces(of: DescriptorChannel.descriptors) {
                guard newProcess.send(.listeners(address), Array(part)) else { return false }
            }
        }
        let state = UpgradeResumeState(
            continuation: continuing ? continuation : nil, hadQuorum: hadQuorum, hasNotices: notices != nil,
            watch: passed?.watch)
        return newProcess.send(.state(state), sockets + extras)
    }

    /// Returns when the lease or grant that the new process inherits expires, or nil if there is none.
    func leaseEnd(_ pause: Nanoseconds) -> Instant? {
        continuation?.leading.map { $0.longLease + pause } ?? continuation?.borrowed?.validUntil
    }
}
