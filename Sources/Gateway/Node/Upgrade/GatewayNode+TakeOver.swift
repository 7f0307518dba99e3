import Control
import Glibc
import Model
import Posix
import Proxy
import Raft
import VirtualIP

/// The new process's side of an upgrade, in which this process takes over from the old one.
extension GatewayNode {
    private static let pollInterval = Nanoseconds.milliseconds(2)
    /// How long the new process of an in-place upgrade must serve before the old process may discard the state that it
    /// keeps for a rollback.
    private static let probationPeriod = UpgradeStateMachine.Timeout.verifying / 2
    /// How long the new process of an in-place upgrade waits for TLS listeners whose certificate files are just being
    /// renewed. After that it takes over without those listeners, which is better than serving none.
    private static let renewalTimeout = UpgradeStateMachine.Timeout.switching / 2

    /// Starts the thread that reports this process's progress in an in-place upgrade to the old process, and receives
    /// that process's client connections.
    func takeOver(from oldProcess: UpgradePredecessorProcess, _ inherited: InheritedNodeState) throws(StartupError) {
        let thread = try StartupError.wrap { () throws(SystemError) in
            try Posix.Thread(name: "take-over", stackBytes: 1 << 20) { [self] in
                let renewalDeadline = Instant.now() + Self.renewalTimeout
                while !isFullyServing(inherited, renewalsUntil: renewalDeadline) { sleep(for: Self.pollInterval) }
                oldProcess.send(.serving)
                workers.closeUnusedInherited()
                receiveConnections(from: oldProcess)
            }
        }
        thread.detach()
    }

    /// Returns whether this process has fully replaced the old one: it sees a quorum if the old process did, and it
    /// serves the same listeners. The old process waits only a limited time for this.
    private func isFullyServing(_ inherited: InheritedNodeState, renewalsUntil renewalDeadline: Instant) -> Bool {
        guard let raft = view.current?.raft, raft.hasQuorum || !inherited.hadQuorum else { return false }
        var missing = workers.inherited
        // A follower is not expected to reopen the old process's listeners on virtual addresses, except on those that
        // it has borrowed from the leader.
        let virtual = Set(dataPlane.configuration?.virtualAddresses ?? [])
        let borrowed = Set(raft.borrowed?.resources.map(IPAddress.init) ?? [])
        if raft.role != .leader { missing = missing.filter { !virtual.subtracting(borrowed).contains($0.ip) } }
        if Instant.now() >= renewalDeadline {
            let settings = dataPlane.withState { $0.settings }
            missing = missing.filter { settings.settings(at: $0) != nil }
        }
        return missing.isEmpty
    }

    private func receiveConnections(from oldProcess: UpgradePredecessorProcess) {
        let probationEnd = Instant.now() + Self.probationPeriod
        while true {
            let until = isProven ? Instant.distantFuture : probationEnd
            if let connections = oldProcess.receiveConnections(
                until: until, adoptTunnels: workers.adoptTunnels, adoptLink: dataPlane.addReplacedProcess)
            {
                if connections.isEmpty { break }
                workers.adoptConnections(connections)
            }
            if !isProven, Instant.now() >= probationEnd, view.current?.raft.hasQuorum == true || failureReason == nil {
                confirmUpgrade(to: oldProcess)
            }
        }
        // The old process has ended, perhaps because it was killed, so the upgrade can no longer be rolled back and
        // counts as confirmed.
        if !isProven { confirmUpgrade(to: oldProcess) }
    }

    private func confirmUpgrade(to oldProcess: UpgradePredecessorProcess) {
        oldProcess.send(.stable)
        if let process = oldProcess.preflight.processWithoutCutoffs { dataPlane.addReplacedProcess(.process(process)) }
        markProven()
    }
}
