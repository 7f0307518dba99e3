import Admin
import Control
import Model
import Posix
import Raft
import State
import VirtualIP

/// Tells the consensus thread where the addresses with `needs` or `prefer` should be. Confined to the control thread.
final class AddressPlacementController {
    private let context: NodeContext
    private var placements: [IPAddress: AddressPlacement] = [:]

    init(_ context: NodeContext) { self.context = context }

    /// Call this after every event, because the clients of a failed service wait for it.
    func update(ineligible: Set<NodeID>, unfit: Set<NodeID>) {
        guard let view = context.view.current, let configuration = context.dataPlane.configuration,
            !configuration.addressRules.isEmpty || !placements.isEmpty
        else { return }
        context.exclusiveAddresses.adopt(configuration, view)
        let members = MemberDirectory(of: view, context.configuration).members
        let running = view.reachable(at: .now()) + [view.raft.id]
        let local = context.dataPlane.vitals.current
        let nodes = members.map(\.id).filter(running.contains)
        let needs = AddressNeeds(configuration, view.state, nodes: nodes) { node, program in
            let report = node == view.raft.id ? local : view.lastReports[node]?.vitals
            return report?.lacksCheckProgram(program) == true
        }
        let leaving = members.filter { $0.transition == .leaving }.map(\.id)
        let drained = Set(members.filter(\.isDrained).map(\.id))
        let current = needs.placements(excluding: ineligible.union(leaving), drained: drained, unfit: unfit) { name in
            members.first { $0.name == name }?.id
        }
        if current != placements, context.raft.perform({ $0.placements = current }) { placements = current }
    }
}
