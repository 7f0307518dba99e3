import Admin
import Model
import Posix
import Raft
import State
import VirtualIP

/// Filters out configured virtual addresses that are also a member's own address, which older versions allowed into the
/// configuration. Confined to the control thread.
package final class VirtualIPMemberConflictFilter {
    private static let subjectPrefix = "address of a node "

    private let node: NodeConfiguration
    private let view: SharedClusterStateView
    private let vitals: LocalNodeVitals
    private let serve: (_ addresses: [IPAddress], _ ports: ServedPorts) -> Void
    private var configured: (addresses: [IPAddress], ports: ServedPorts)?
    private var directory: MemberDirectory?
    private var accepted: [IPAddress] = []

    package init(
        node: NodeConfiguration, view: SharedClusterStateView, vitals: LocalNodeVitals,
        serve: @escaping (_ addresses: [IPAddress], _ ports: ServedPorts) -> Void
    ) {
        self.node = node
        self.view = view
        self.vitals = vitals
        self.serve = serve
    }

    /// Applies the virtual addresses and listener ports of a new configuration.
    package func configure(_ addresses: [IPAddress], ports: ServedPorts) {
        configured = (addresses, ports)
        let directory = MemberDirectory(of: view.current, node)
        self.directory = directory
        accepted = filterConflicts(addresses, directory)
        serve(accepted, ports)
    }

    /// Checks the virtual addresses for conflicts with members' own addresses again if the membership has changed. Call
    /// after every event.
    package func update() {
        guard let configured, !configured.addresses.isEmpty else { return }
        let directory = MemberDirectory(of: view.current, node)
        guard directory != self.directory else { return }
        self.directory = directory
        let accepted = filterConflicts(configured.addresses, directory)
        guard accepted != self.accepted else { return }
        self.accepted = accepted
        serve(accepted, configured.ports)
    }

    private func filterConflicts(_ addresses: [IPAddress], _ directory: MemberDirectory) -> [IPAddress] {
        var problems: [ClusterProblem] = []
        let accepted = addresses.filter { address in
            guard let conflict = node.conflicts(withVirtual: [address], members: directory).first else { return true }
            problems.append(
                ClusterProblem(
                    "\(Self.subjectPrefix)\(address)", .degraded, summary: conflict, effect: "no node holds \(address)",
                    command: "gwnode config apply FILE", since: .now()))
            return false
        }
        for problem in problems
        where !vitals.current.problems.all.contains(where: { $0.subject == problem.subject }) {
            Log.error("vip: \(problem.summary)")
        }
        vitals.update { $0.problems.replace(Self.subjectPrefix, with: problems) }
        return accepted
    }
}
