import Gateway
import Posix
import Synchronization
import VirtualIP

/// Publishes this node's problems with virtual addresses, both for `gwnode status` and for the choice of the holder.
final class AddressProblemReporter: Sendable {
    private static let subject = "virtual address "

    private let node: String
    private let supplement: LocalReportExtension
    /// The addresses that this node failed to claim on its last attempt. They are remembered because another node may
    /// be able to hold them.
    private let refused = Mutex<Set<IPAddress>>([])

    init(node: String, _ supplement: LocalReportExtension) {
        self.node = node
        self.supplement = supplement
    }

    /// Replaces the reported problems with the complete current list. May be called from any thread.
    func note(_ troubles: [AddressProblem]) {
        refused.withLock { $0.formUnion(troubles.refused) }
        let problems = troubles.map(describe)
        supplement.change { $0.problems.replace(Self.subject, with: problems) }
        publish()
    }

    /// Clears the failed claims of addresses that this node now holds or that are no longer configured.
    func update(held: [IPAddress], configured: [IPAddress]) {
        let hasChanged = refused.withLock { refused in
            let before = refused
            refused = refused.filter { configured.contains($0) && !held.contains($0) }
            return refused != before
        }
        if hasChanged { publish() }
    }

    private func publish() {
        let count = UInt16(clamping: refused.withLock { $0.count })
        supplement.change { $0.refusedAddresses = count }
    }

    private func describe(_ trouble: AddressProblem) -> Problem {
        let address = trouble.address
        return switch trouble.kind {
        case .refused:
            Problem(
                "\(Self.subject)\(address)", .outage, what: "\(node) cannot hold \(address): \(trouble.detail)",
                effect: "clients of \(address) get no response", command: "ip address", since: .now())
        case .takenAway:
            Problem(
                "\(Self.subject)\(address)", .outage, what: "\(node) lost \(address): \(trouble.detail)",
                effect: "clients of \(address) get no response until it returns", command: "ip address", since: .now())
        case .heldElsewhere:
            Problem(
                "\(Self.subject)\(address)", .outage,
                what: "another machine, \(trouble.detail), also answers for \(address)",
                effect: "some clients reach that machine instead of \(node)", command: "ip neighbour", since: .now())
        }
    }
}
