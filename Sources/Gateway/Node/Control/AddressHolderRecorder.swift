import Posix
import Raft
import State

/// Decides what the leader records in the log about its virtual addresses.
///
/// The replicated state treats a release as final in its term. A leader that resumes its term, or renews a lapsed
/// lease, claims the addresses again, so only a lasting release with a quorum is recorded.
package struct AddressHolderRecorder: Sendable {
    package static let releaseDelay: Nanoseconds = .seconds(3)

    private enum Phase: Sendable {
        case notHeldWithQuorum
        case held
        case released(at: Instant)
    }

    private let node: NodeID
    private var phase: Phase = .notHeldWithQuorum

    package init(node: NodeID) { self.node = node }

    package mutating func update(leadsWithQuorum: Bool, holdsAddresses: Bool, at now: Instant) {
        if !leadsWithQuorum {
            phase = .notHeldWithQuorum
        } else if holdsAddresses {
            phase = .held
        } else if case .held = phase {
            phase = .released(at: now)
        }
    }

    /// Returns the record that should replace `known`, if the replicated state would accept one.
    package func record(
        after known: VirtualAddressHolderRecord?, in term: Term, at now: Instant, stamp: WallTime
    ) -> VirtualAddressHolderRecord? {
        switch phase {
        case .notHeldWithQuorum: return nil
        case .held:
            if let known, known.term >= term { return nil }
            return VirtualAddressHolderRecord(holder: node, term: term, at: stamp)
        case .released(let releasedAt):
            guard known?.term == term, known?.holder != nil, now >= releasedAt + Self.releaseDelay else { return nil }
            return VirtualAddressHolderRecord(holder: nil, term: term, at: stamp)
        }
    }
}
