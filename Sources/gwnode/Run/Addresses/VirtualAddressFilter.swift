import Gateway
import Posix
import Raft

/// Filters out configured virtual addresses that are also a member's own address, which older versions allowed into the
/// configuration. Confined to the control thread.
final class VirtualAddressFilter {
    private static let subject = "address of a node "

    private let node: NodeConfiguration
    private let view: SharedClusterView
    private let supplement: LocalReportExtension
    private let serve: (_ addresses: [IPAddress], _ ports: [UInt16]) -> Void
    private var wanted: (addresses: [IPAddress], ports: [UInt16])?
    private var directory: MemberDirectory?
    private var kept: [IPAddress] = []

    init(
        node: NodeConfiguration, view: SharedClusterView, supplement: LocalReportExtension,
        serve: @escaping (_ addresses: [IPAddress], _ ports: [UInt16]) -> Void
    ) {
        self.node = node
        self.view = view
        self.supplement = supplement
        self.serve = serve
    }

    /// Applies the virtual addresses and listener ports of a new configuration.
    func configure(_ addresses: [IPAddress], ports: [UInt16]) {
        wanted = (addresses, ports)
        let directory = MemberDirectory(of: view.current, node)
        self.directory = directory
        kept = judge(addresses, directory)
        serve(kept, ports)
    }

    /// Filters the addresses again if the membership has changed. Call after every event.
    func update() {
        guard let wanted, !wanted.addresses.isEmpty else { return }
        let directory = MemberDirectory(of: view.current, node)
        guard directory != self.directory else { return }
        self.directory = directory
        let kept = judge(wanted.addresses, directory)
        guard kept != self.kept else { return }
        self.kept = kept
        serve(kept, wanted.ports)
    }

    private func judge(_ addresses: [IPAddress], _ directory: MemberDirectory) -> [IPAddress] {
        var problems: [Problem] = []
        let kept = addresses.filter { address in
            guard let objection = node.objections(toVirtual: [address], members: directory).first else { return true }
            problems.append(
                Problem(
                    "\(Self.subject)\(address)", .degraded, what: objection, effect: "no node holds \(address)",
                    command: "gwnode config apply FILE", since: .now()))
            return false
        }
        for problem in problems
        where !supplement.current.problems.all.contains(where: { $0.subject == problem.subject }) {
            Log.error("vip: \(problem.what)")
        }
        supplement.change { $0.problems.replace(Self.subject, with: problems) }
        return kept
    }
}
