import Control
import Model
import Posix
import Raft
import State
import Synchronization
import VirtualIP

/// Passes `ExclusiveNeeds` on to the consensus thread. Results come straight from the prober thread, so that a busy
/// control thread neither delays a release nor lets a pass expire.
final class ExclusiveAddressDriver: Sendable {
    private struct Storage {
        var needs = ExclusiveNeeds()
        var addresses: [IPAddress] = []
        var published: [IPAddress: ExclusiveAddressPass]?
    }

    private let mover: VirtualIPMover
    private let claimsAgain: Bool
    private let storage = Lock(Storage())

    /// - Parameter claimsAgain: Whether this is an upgrade without a guard. The provider then has to claim its addresses
    ///   again, for which the verdicts of the old process count.
    init(_ mover: VirtualIPMover, claimsAgain: Bool) {
        self.mover = mover
        self.claimsAgain = claimsAgain
    }

    /// Call this before the provider gets the addresses of a new configuration, and when the state may have changed.
    func adopt(_ configuration: GatewayConfiguration, _ view: ClusterStateView) {
        let state = view.displayed.state
        storage.withLock { storage in
            let inheritsVerdicts = claimsAgain && storage.published == nil
            storage.needs.adopt(configuration, state, at: .now()) { backend in
                inheritsVerdicts && state.backends[backend]?.verdict(of: view.raft.id)?.status == .up
            }
            if storage.addresses != configuration.virtualAddresses { storage.published = nil }
            storage.addresses = configuration.virtualAddresses
            publish(&storage)
        }
    }

    func record(_ probe: EvaluatedProbeResult) {
        storage.withLock { storage in
            if storage.needs.record(probe, at: .now()) { publish(&storage) }
        }
    }

    private func publish(_ storage: inout Storage) {
        let passes = storage.needs.passes
        guard passes != storage.published else { return }
        storage.published = passes
        let addresses = Set(storage.addresses)
        mover.request { $0.exclusive.update(passes, among: addresses) }
    }
}
