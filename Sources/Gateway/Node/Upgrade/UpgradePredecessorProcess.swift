import CLinux
import Control
import Glibc
import Model
import Posix
import Raft
import Synchronization
import TLS
import VirtualIP

/// The new process's handle on the old process during an upgrade.
package final class UpgradePredecessorProcess: Sendable {
    /// The timeout for each message from the old process during an in-place upgrade. That process normally finishes its
    /// part within a second or two.
    private static let receiveTimeout = Nanoseconds.seconds(20)

    /// This is released after the last message, because the old process must notice when nobody reads its connections.
    private let openChannel: Lock<DescriptorChannel?>
    private let receivedOffer: Lock<UpgradeOffer?> = Lock(nil)
    /// The old process is the parent only until this one detaches.
    private let pid: pid_t = getppid()

    /// Whether the old process raises the feature level by itself, so that taking over changes nothing about that.
    package var raisesLevel: Bool { UpgradePreflight.raisesLevel(oldProcess: pid) }

    var channel: DescriptorChannel? { openChannel.withLock { $0 } }

    /// Detaches from the parent process and connects through standard input to the old process that this one replaces
    /// in an upgrade. Must be called before this process starts a second thread, because it forks.
    package init?() {
        guard clinux_detach() >= 0 else { return nil }
        let raw = FileDescriptor.duplicate(of: STDIN_FILENO)
        guard raw >= 0 else { return nil }
        openChannel = Lock(DescriptorChannel(owning: raw))
        let devNull = open("/dev/null", O_RDONLY | O_CLOEXEC)
        guard devNull >= 0, dup2(devNull, STDIN_FILENO) >= 0 else { return nil }
        close(devNull)
        guard send(.hello(pid: getpid())) else { return nil }
    }

    @discardableResult
    package func send(_ message: UpgradeMessage) -> Bool { channel?.send(message.encoded()) == true }

    /// Returns the old process's settings, which are its first message.
    func offer() throws(StartupError) -> UpgradeOffer {
        if let offer = receivedOffer.withLock({ $0 }) { return offer }
        guard case (.offer(let offer), _) = try receiveMessage() else {
            throw StartupError("the running node did not start the upgrade protocol")
        }
        receivedOffer.withLock { $0 = offer }
        return offer
    }

    /// Throws if the node has a process from before the previous release.
    package func checkVersions(_ node: NodeConfiguration, path: String) throws(StartupError) {
        // Exiting with the offer unread would reset the channel, and the old process could miss the refusal.
        _ = try offer()
        let finder: UpgradeParticipantFinder = UpgradeParticipantFinder(
            oldProcess: pid, nodeFile: path, guardTarget: node.virtualAddress.guardTarget)
        try refuseOlder(finder.find())
    }

    /// Runs the upgrade handshake, and returns the old process's state and descriptors once that process has suspended
    /// consensus.
    ///
    /// - Parameter localOffer: This process's settings, which must be compatible with those of the old process.
    func takeOver(
        _ node: NodeConfiguration, _ localOffer: UpgradeOffer, version: String
    ) throws(StartupError) -> InheritedNodeState {
        let offer: UpgradeOffer = try self.offer()
        if let reason = UpgradePreflight.blocker(node) { throw StartupError(reason) }
        if !offer.hasRemoteAdmin, let reason = node.newRemoteAdminProblem { throw StartupError(reason) }
        // This check comes last, because the Debian package restarts the service if the versions are incompatible.
        if let reason = offer.incompatibility(for: localOffer) { throw StartupError(reason) }
        if TLSRecordLayer.forThisMachine == .gwnode { send(.adoptsTLS) }
        send(.prepared(version: version))
        var listeners: [SocketAddress: [Int32]] = [:]
        while true {
            switch try receiveMessage(for: Self.receiveTimeout) {
            case (.listeners(let address), let sockets): listeners[address, default: []] += sockets
            case (.state(let state), let descriptors):
                // This catches a guard that the finder may not inspect. The old process then rolls back.
                if let identity = state.guardWatch?.identity { try refuseOlder([UpgradeParticipant(identity)]) }
                guard let inherited = InheritedNodeState(state, descriptors, listeners: listeners) else {
                    throw StartupError("the running node sent incomplete data")
                }
                return inherited
            case _: throw StartupError("the running node sent an unexpected message")
            }
        }
    }

    private func refuseOlder(_ participants: [UpgradeParticipant]) throws(StartupError) {
        if let reason = UpgradeParticipant.refusal(among: participants) { throw StartupError(reason) }
    }

    /// Tells the old process that it need not roll back, which is the last message to it.
    func confirm() {
        send(.stable)
        openChannel.withLock { $0 = nil }
    }

    private func receiveMessage(for timeout: Nanoseconds = receiveTimeout) throws(StartupError) -> (
        UpgradeMessage, [Int32]
    ) {
        switch channel?.receive(until: .now() + timeout) ?? .closed {
        case .timedOut: throw StartupError("the running node did not respond in time")
        case .closed: throw StartupError("the running node canceled the upgrade")
        case .datagram(let bytes, let descriptors):
            do throws(BinaryDecodingError) { return (try UpgradeMessage(decoding: bytes), descriptors) } catch {
                throw StartupError("cannot read the running node's message: \(error)")
            }
        }
    }
}

/// The state and descriptors that the new process inherits from the old process in an upgrade. The receiver owns the
/// descriptors.
struct InheritedNodeState: Sendable {
    let raft: InheritedRaftState
    let admin: Int32
    let notices: Int32?
    let `guard`: VirtualIPGuardUpgradeHandoff?
    let listeners: [SocketAddress: [Int32]]
    let hadQuorum: Bool

    init?(_ state: UpgradeResumeState, _ descriptors: [Int32], listeners: [SocketAddress: [Int32]]) {
        let guardDescriptorCount = state.guardWatch == nil ? 0 : VirtualIPGuardUpgradeHandoff.descriptorCount
        guard descriptors.count == 3 + (state.hasNoticeSocket ? 1 : 0) + guardDescriptorCount else { return nil }
        raft = InheritedRaftState(lock: descriptors[0], listener: descriptors[1], resumeState: state.continuation)
        admin = descriptors[2]
        notices = state.hasNoticeSocket ? descriptors[3] : nil
        `guard` = state.guardWatch.flatMap {
            VirtualIPGuardUpgradeHandoff($0, descriptors.suffix(guardDescriptorCount))
        }
        self.listeners = listeners
        hadQuorum = state.hadQuorum
    }
}
