import Model
import Posix
import State

extension ClusterStatusInputs {
    /// The problem of a cluster whose gateway file has lost the key `virtualAddresses`. Its nodes all work, so nothing else
    /// shows that clients cannot reach them.
    var removedAddressesProblem: ClusterProblem? {
        guard let current = state.configuration, current.virtualAddresses.isEmpty, let configuration,
            configuration.virtualAddresses.isEmpty, !configuration.declaresNoAddresses,
            let index = state.history.lastIndex(where: { !$0.virtualAddresses.isEmpty }),
            aliveVitals.contains(where: { $0.report.canHoldAddresses != false })
        else { return nil }
        let (lastGood, removal) = (state.history[index], state.history.dropFirst(index + 1).first ?? current)
        return ClusterProblem(
            "removed virtual addresses", .outage,
            summary: "revision \(removal.revision) removed all virtual addresses",
            effect:
                "clients of \(lastGood.virtualAddresses[0]) get no response; add virtualAddresses to the gateway file, "
                + "as an empty list if you need none",
            command: "gwnode config rollback \(lastGood.revision)", since: removal.at)
    }
}
