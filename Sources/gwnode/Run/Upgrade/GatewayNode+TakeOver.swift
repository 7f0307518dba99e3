import Gateway
import Glibc
import Posix
import Raft
import VirtualIP

/// This process takes the place of another one of the node.
extension GatewayNode {
    private static let pauseMilliseconds: Int32 = 2
    /// What it serves well before the former process may forget what it keeps for another try.
    private static let provingTime = UpgradeSequence.Limit.proving / 2
    /// For certificates that are just being renewed. Then it is better to serve the other listeners than none.
    private static let renewalPatience = UpgradeSequence.Limit.switching / 2

    /// Tells the former process how this one does, and takes the connections of clients from it, on a thread of its own.
    func takeOver(from oldProcess: OldProcess, _ passed: PassedNode) throws(StartFailure) {
        let thread = try StartFailure.wrap { () throws(SystemError) in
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

    /// Whether it does what the former process did: it is a member of the cluster, and serves on the same listeners. The
    /// former process does not wait for that for ever.
    private func servesWell(_ passed: PassedNode, renewalsUntil patience: Instant) -> Bool {
        guard let raft = view.current?.raft, raft.hasQuorum || !passed.hadQuorum else { return false }
        var missing = workers.inherited
        // Who does not lead any more has no use for what only the leader listens on, or who was lent it.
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
        // A former process that was killed leaves this one alone.
        if !isProven { prove(to: oldProcess) }
    }

    private func prove(to oldProcess: OldProcess) {
        oldProcess.tell(.proven)
        noteProven()
    }
}
