import Gateway
import Glibc
import Posix
import Raft
import VirtualIP

/// The new process's side of an upgrade, in which this process takes over from the old one.
extension GatewayNode {
    private static let pauseMilliseconds: Int32 = 2
    /// How long the new process must serve before the old process may discard the state that it keeps for a rollback.
    private static let provingTime = UpgradeStateMachine.Timeout.proving / 2
    /// The time to wait for certificates that are just being renewed. After that, serving the other listeners is better
    /// than serving none.
    private static let renewalPatience = UpgradeStateMachine.Timeout.switching / 2

    /// Starts the thread that reports this process's progress to the old process and receives its client connections.
    func takeOver(from oldProcess: OldProcess, _ passed: InheritedNodeState) throws(StartupError) {
        let thread = try StartupError.wrap { () throws(SystemError) in
            try Posix.Thread(name: "take-over", stackBytes: 1 << 20) { [self] in
                let patience = Instant.now() + Self.renewalPatience
                while !servesWell(passed, renewalsUntil: patience) { _ = poll(nil, 0, Self.pauseMilliseconds) }
                oldProcess.tell(.serves)
                workers.dropInherited()
                takeConnections(from: oldProcess)
            }
        }
        thread.detach()
    }

    /// Returns whether this process has fully replaced the old one: it sees a quorum if the old process did, and it
    /// serves the same listeners. The old process waits only a limited time for this.
    private func servesWell(_ passed: InheritedNodeState, renewalsUntil patience: Instant) -> Bool {
        guard let raft = view.current?.raft, raft.hasQuorum || !passed.hadQuorum else { return false }
        var missing = workers.inherited
        // A node that is no longer the leader does not need listeners on virtual addresses, except those that it has
        // borrowed.
        let virtual = Set(serving.configuration?.virtualAddresses ?? [])
        let lent = Set(raft.borrowed?.rights.map(IPAddress.init) ?? [])
        if raft.role != .leader { missing = missing.filter { !virtual.subtracting(lent).contains($0.ip) } }
        if Instant.now() >= patience {
            let settings = serving.withState { $0.settings }
            missing = missing.filter { settings.settings(at: $0) != nil }
        }
        return missing.isEmpty
    }

    private func takeConnections(from oldProcess: OldProcess) {
        let proof = Instant.now() + Self.provingTime
        while true {
            let until = isProven ? Instant.distantFuture : proof
            if let connections = oldProcess.connections(until: until) {
                if connections.isEmpty { break }
                workers.takeIn(connections)
            }
            if !isProven, Instant.now() >= proof, view.current?.raft.hasQuorum == true || failureReason == nil {
                prove(to: oldProcess)
            }
        }
        // The old process has ended, perhaps because it was killed, so no rollback is possible any more.
        if !isProven { prove(to: oldProcess) }
    }

    private func prove(to oldProcess: OldProcess) {
        oldProcess.tell(.proven)
        noteProven()
    }
}
