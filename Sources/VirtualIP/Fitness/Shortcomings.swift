import Posix
import Raft

/// What keeps a node that is alive from serving clients: the fewer, the fitter. The first that differs decides.
package struct Shortcomings: Sendable, Comparable, CustomStringConvertible {
    /// Ports for clients that it could not open, because another program has them, say.
    package var closedPorts: Int
    /// Upstreams of which it reaches no backend, while others do.
    package var lostUpstreams: Int
    /// Virtual addresses that it could not hold when it was to.
    package var refusedAddresses: Int

    package init(closedPorts: Int = 0, lostUpstreams: Int = 0, refusedAddresses: Int = 0) {
        self.closedPorts = closedPorts
        self.lostUpstreams = lostUpstreams
        self.refusedAddresses = refusedAddresses
    }

    package static func < (left: Self, right: Self) -> Bool {
        (left.closedPorts, left.lostUpstreams, left.refusedAddresses)
            < (right.closedPorts, right.lostUpstreams, right.refusedAddresses)
    }

    package var description: String {
        var parts: [String] = []
        if closedPorts > 0 { parts.append("it cannot open \(counted(closedPorts, "client port"))") }
        if lostUpstreams > 0 {
            parts.append(
                "it cannot reach any backend of \(counted(lostUpstreams, "upstream")), but other nodes can"
            )
        }
        if refusedAddresses > 0 {
            parts.append("it cannot add \(counted(refusedAddresses, "virtual address", plural: "virtual addresses"))")
        }
        return parts.joined(separator: ", ")
    }
}
