import Admin
import Posix
import Raft

extension VirtualIPMover {
    /// Keeps a stopping node running until its successor holds `addresses`. The successor may need its vote, and can go
    /// on alone without a break only with addresses that it already holds.
    func waitUntilAnotherNodeHolds(_ addresses: [IPAddress]) {
        _ = wait(until: .now() + .seconds(3)) {
            guard let view = view.current, view.heldAddresses.isEmpty, !view.connected.isEmpty else { return true }
            let held = view.connected.flatMap { view.lastReports[$0]?.report.heldAddresses ?? [] }
            return addresses.allSatisfy(held.contains)
        }
    }
}
